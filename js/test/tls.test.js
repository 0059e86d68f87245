// Dialling `wss://` through a TLS terminator. Needs `openssl`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { createServer } from "node:tls";
import { promisify } from "node:util";

import { scenario } from "./scenario.js";

const run = promisify(execFile);

for (const [rule, name, isTrusted, received] of [
  ["a credential reaches a server with a trusted certificate", "IP:127.0.0.1", true, ["secret"]],
  ["a server with an untrusted certificate receives nothing", "IP:127.0.0.1", false, []],
  ["a server with a certificate for another host receives nothing", "DNS:other.invalid", true, []],
]) {
  test(rule, async (t) => {
    const folder = await mkdtemp(join(tmpdir(), "nacp-"));
    t.after(() => rm(folder, { recursive: true }));
    const [key, cert] = [join(folder, "key.pem"), join(folder, "cert.pem")];
    const selfSigned = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test".split(" ");
    await run("openssl", [...selfSigned, "-addext", `subjectAltName=${name}`, "-keyout", key, "-out", cert]);

    const credentials = [];
    const { app } = scenario(t, { admit: (_, auth) => credentials.push(auth) > 0 });
    const { port } = new URL(await app.listen("ws://127.0.0.1:0"));
    const forward = (socket) => pipeline(socket, connect(port, "127.0.0.1"), socket, () => {});
    const server = createServer({ key: await readFile(key), cert: await readFile(cert) }, forward);
    t.after(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");

    // Node reads additional authorities only at start-up. The caller exits instead of retrying a failed dial.
    const program = `
      import { NApp } from ${JSON.stringify(new URL("../nacp.js", import.meta.url))};
      const app = new NApp("caller", { auth: "secret" });
      const open = app.open;
      app.open = (...given) => open(...given).catch(({ reason }) => (console.log(reason), process.exit()));
      console.log((await app.connect("wss://app@127.0.0.1:${server.address().port}")).state);
      await app.close();`;
    const { stdout } = await run(process.execPath, ["--input-type=module", "-e", program], { env: isTrusted ? { NODE_EXTRA_CA_CERTS: cert } : {} });
    assert.deepEqual([stdout, credentials], [received.length > 0 ? "online\n" : "unreachable\n", received]);
  });
}
