// Paths are relative to the repository root, from which `npm run lint` also checks the console page.

import js from "@eslint/js";
import globals from "globals";

/** Files that predate the linter. Do not add to this list. */
const UNCHECKED = [
  "js/nacp.js",
  "js/src/{base/{callback,error,stream},wire/{cbor,frames},transport/{node,sockets},delivery/outbox}.js",
  "js/src/{jobs/{job,run},link/link,routing/registering,worker/handlers}.js",
  "js/test/{apps,cli,field,page,peer}.js",
  "js/test/{cbor,console,frames,guide,jobs,links,mcp,meeting,readme}.test.js",
  "nacp-cli/console/console.js",
];

/** @type {import("eslint").Rule.RuleModule} */
const requireTsCheck = {
  create: (context) => ({
    Program(node) {
      if (!context.sourceCode.text.startsWith("// @ts-check")) context.report({ node, message: "Start the file with `// @ts-check`." });
    },
  }),
};

export default [
  { ignores: UNCHECKED },
  js.configs.recommended,
  { rules: { eqeqeq: "error", "no-var": "error", "prefer-const": "error" } },
  {
    files: ["js/*.js", "js/src/**/*.js", "js/examples/**/*.js", "nacp-cli/console/*.mjs"],
    languageOptions: { globals: globals["shared-node-browser"] },
    plugins: { local: { rules: { "ts-check": requireTsCheck } } },
    rules: { "local/ts-check": "error" },
  },
  { files: ["nacp-cli/console/*.mjs"], languageOptions: { globals: globals.browser } },
  { files: ["js/test/**", "js/examples/**/*.js"], languageOptions: { globals: globals.nodeBuiltin } },
];
