const server = "http://127.0.0.1:8000";

export default {
  root: "page",
  // Other servers may be serving the earlier build.
  build: { outDir: "../dist", emptyOutDir: false },
  // `nacp` is a link into this repository, and must use the page's copy of React.
  resolve: { dedupe: ["react"] },
  server: { proxy: { "/nacp": { target: server, ws: true }, "/login": server, "/logout": server } },
};
