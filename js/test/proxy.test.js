// Dialling through an HTTP proxy. Needs `openssl`.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import dns from "node:dns";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import net from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import tls from "node:tls";
import { inspect } from "node:util";

import { NApp } from "../nacp.js";
import { openTunnel, selectProxy } from "../src/transport/proxy.js";
import { checkProxy } from "../src/transport/sockets.js";
import { member } from "./network.js";
import { reservedAddress } from "./port.js";
import { settled, virtualTime } from "./scenario.js";

const OK = "HTTP/1.1 200 OK\r\n\r\n";
const BASIC = btoa("ali:sesame");
const assertNoSecret = (value) => assert.doesNotMatch(inspect(value, { depth: null, showHidden: true }), new RegExp(`sesame|${BASIC}`));
const forward = (socket, port) => pipeline(socket, net.connect(port, "127.0.0.1"), socket, () => {});
const caller = (t, options) => member(t, undefined, "caller", options);

async function listen(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return server.address().port;
}

/** Starts an app and a proxy, in virtual time and without DNS. `next` resolves with the proxy's next socket and its request. */
async function setUp(t) {
  const app = await member(t, undefined, "svc", { admit: "everybody" });
  const { port } = new URL(await app.listen("ws://127.0.0.1:0"));
  const server = net.createServer((socket) => socket.on("error", () => {}).once("data", (head) => server.emit("head", socket, `${head}`)));
  const address = `127.0.0.1:${await listen(t, server)}`;
  const advance = virtualTime(t);
  const { lookup } = dns;
  t.mock.method(dns, "lookup", (host, ...rest) => (net.isIP(host) ? lookup(host, ...rest) : rest.at(-1)(new Error("no DNS"))));
  const next = () => once(server, "head");
  const tunnel = async (to = port) => {
    const [socket, request] = await next();
    socket.write(OK);
    forward(socket, to);
    return { request, sent: `${await once(socket, "data")}` };
  };
  return { app, port, address, proxy: `ali:sesame@${address}`, advance, next, tunnel };
}

function setEnvironment(t, variables) {
  const { env } = process;
  t.after(() => (process.env = env));
  process.env = variables;
}

test("a proxy URL has an optional scheme, port and credentials", () => {
  for (const [text, ...expected] of [
    ["p", "p", 80, undefined],
    [" HTTP://p:3128/\n", "p", 3128, undefined],
    ["u@[::1]:8", "::1", 8, "u:"],
    ["http://u%40x:a@/#?:%ff%ä@p", "p", 80, "u@x:a@/#?:\xff%\xc3\xa4"],
  ]) {
    const { host, port, credentials } = checkProxy(text);
    assert.deepEqual([host, port, credentials() && atob(credentials())], expected);
  }
});

test("an invalid option throws without showing its text", () => {
  for (const [message, values] of [
    [/unsupported scheme/, ["https://u:sesame@p", "socks5h://u:sesame@p"]],
    [/not a valid proxy URL/, ["u:sesame", ...["", "p:0", "p:65536", "p/x", "p\nq", "::1"].map((host) => `u:sesame@${host}`)]],
    [/must be a string/, [true, new URL("http://u:sesame@p")]],
  ]) {
    for (const proxy of values) assert.throws(() => new NApp("a", { proxy }), (error) => (assertNoSecret(error), message.test(error.message)));
  }
});

test("the first non-empty variable for the scheme applies", () => {
  const names = ["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];
  const env = Object.fromEntries(names.map((name, at) => [name, `p${at}`]));
  const chosen = (scheme, more) => selectProxy(`${scheme}://svc.test`, "env", { ...env, ...more }).proxy?.host;
  assert.equal(chosen("ws", { http_proxy: "", REQUEST_METHOD: "GET" }), "p2");
  for (const [at, name] of names.entries()) {
    assert.deepEqual([chosen("ws"), chosen("wss")], [`p${at}`, `p${Math.max(at, 2)}`]);
    env[name] = "";
  }
  assert.equal(chosen("ws"), undefined);
  assert.throws(() => chosen("ws", { all_proxy: "socks5://p" }), /all_proxy has an unsupported scheme/);
  assert.equal(chosen("ws", { all_proxy: "socks5://p", no_proxy: "", NO_PROXY: "*" }), undefined);
});

test("local hosts and those in no_proxy are exempt from the variables, but not from a URL", () => {
  for (const [list, direct, proxied] of [
    [",", "localhost a.LOCALHOST. 127.9.0.1 [::1] [::ffff:127.0.0.1] 0.0.0.0 [::]", "notlocalhost 127.0.0.1.test"],
    ["A.test, .b.test\t*.c.test.", "a.test. x.a.test b.test c.test x.y.c.test", "xa.test test"],
    ["a.test:443,*:7,[fd00::1]:8,10.0.0.0/8:9", "a.test b.test:7 [fd00::1]:8 10.1.1.1:9", "a.test:80 [fd00::1] 10.1.1.1"],
    ["10.0.0.1 FD00:0::1 [fd00::2] 10.1.0.0/16 fd01::/16", "10.0.0.1 [fd00::1] [fd00::2] 10.1.2.3 [fd01::9]", "10.0.0.11 [fd00::3]"],
    ["::/0 . 0.1 10.0.0.0/33 10.0.0.0/ a.test:x", "[fd00::1]", "10.0.0.1 a.test"],
  ]) {
    const hosts = `${direct} ${proxied}`.split(" ");
    const using = (option) => hosts.filter((host) => selectProxy(`wss://${host}`, option, { all_proxy: "p", no_proxy: list, NO_PROXY: "*" }).proxy);
    assert.deepEqual([using("env"), using(checkProxy("p"))], [proxied.split(" "), hosts]);
  }
});

test("a response may come in pieces, follow a 1xx, and have a head of 16 KiB", async () => {
  const sized = (length) => [`${"HTTP/1.1 200 OK\r\nX: ".padEnd(length - 4, "x")}\r\n\r\n`];
  for (const [pieces, expected] of [
    [[..."HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 204\nX: y\n\n"], /open/],
    [sized(16_384), /open/],
    [sized(16_385), /exceeds 16384 bytes/],
    [["HTTP/1.1 100\r\n\r\n".repeat(1024), OK], /exceeds/],
    [["HTTP/1.1 103\r\n\r\nHTTP/1.1 302 Found\r\n\r\n"], /HTTP 302/],
    [["SSH-2.0"], /not HTTP/],
    [["HTTP/1.1 2000\r\n\r\n"], /not HTTP/],
    [["HTTP/1.1 200 OK\r\n"], /closed/],
  ]) {
    const socket = Object.assign(new EventEmitter(), { write() {}, destroy() {} });
    const opening = openTunnel({ connect: () => socket }, checkProxy("p"), { host: "svc.test", port: 1 });
    await settled();
    for (const piece of pieces) socket.emit("data", Buffer.from(piece));
    socket.emit("close");
    assert.match(await opening.then(() => "open", String), expected);
  }
});

for (const [host, authority, isFromEnv] of [["svc.test", "svc.test:80", true], ["[::1]:7", "[::1]:7", false]]) {
  test(`a tunnel leads to ${host}, and only the proxy sees its credentials`, async (t) => {
    const { proxy, tunnel } = await setUp(t);
    setEnvironment(t, isFromEnv ? { http_proxy: proxy } : {});
    const app = await caller(t, { proxy: isFromEnv ? "env" : proxy });
    const [link, { request, sent }] = await Promise.all([app.connect(`svc@ws://${host}`), tunnel()]);
    assert.equal(request, `CONNECT ${authority} HTTP/1.1\r\nHost: ${authority}\r\nProxy-Authorization: Basic ${BASIC}\r\n\r\n`);
    assertNoSecret([sent, app, link]);
  });
}

test("TLS in a tunnel is verified for the target's name, and carries a credential", async (t) => {
  const command = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout - -addext";
  const pem = execFileSync("openssl", [...command.split(" "), "subjectAltName=DNS:svc.test,IP:127.0.0.1"], { stdio: "pipe" });
  const { proxy, tunnel, port } = await setUp(t);
  const names = [];
  const secure = await listen(t, tls.createServer({ key: pem, cert: pem }, (socket) => (names.push(socket.servername), forward(socket, port))));
  const app = await caller(t, { proxy, auth: "secret", tls: { ca: pem }, connectTimeout: 1 });
  const connect = (host) => Promise.all([app.connect(`svc@wss://${host}`), tunnel(secure)]);
  for (const host of ["other.test", "127.0.0.2"]) await assert.rejects(connect(host), /does not match certificate/);
  assert.match((await connect("svc.test."))[1].request, /^CONNECT svc.test.:443 /);
  assert.equal(names.at(-1), "svc.test");
});

test("a query and a proxy's password go beyond loopback in plain text only with exposeAuth", async (t) => {
  const { proxy, tunnel } = await setUp(t);
  await assert.rejects(member(t, "svc@ws://svc.invalid/?token=7", "a"), { reason: "exposed" });
  const remote = { proxy: "ann:secret@proxy.invalid" };
  await assert.rejects(member(t, "svc@wss://svc.invalid", "b", remote), { reason: "exposed", message: /set `exposeAuth`$/ });
  const [{ sent }] = await Promise.all([tunnel(), member(t, "svc@ws://svc.test/?token=7", "c", { proxy, exposeAuth: true })]);
  assert.equal(sent.split("\r\n")[0], "GET /?token=7 HTTP/1.1");
});

test("ws:// through a proxy is exposed even on loopback, unlike a direct dial", async (t) => {
  const { app, proxy, port } = await setUp(t);
  setEnvironment(t, { all_proxy: proxy });
  const target = `svc@ws://127.0.0.1:${port}`;
  await assert.rejects(member(t, target, "a", { proxy, auth: "secret" }), { reason: "exposed" });
  await assert.rejects((await caller(t, { proxy })).connect(target, { httpHeaders: { Key: "secret" } }), { reason: "exposed" });
  await member(t, target, "b", { proxy: "env", auth: "secret" });
  await member(t, `svc@${await app.listen("127.0.0.1:0")}`, "c", { proxy, auth: "secret" });
});

test("a refused tunnel is retried, but rejected credentials end a first connect", async (t) => {
  const { proxy, address, next, advance } = await setUp(t);
  const failing = member(t, "svc@ws://svc.test", "a", { proxy }).catch((error) => error);
  const refuse = (status) => async ([socket]) => {
    socket.write(`HTTP/1.1 ${status} ${BASIC}\r\n\r\n`);
    await once(socket, "close");
  };
  await next().then(refuse(502));
  await Promise.all([next().then(refuse(407)), advance(100)]);
  const error = await failing;
  assert.match(`${error.reason} ${error.message}`, new RegExp(`^unreachable .*HTTP 407.* proxy ${address}$`));
  assertNoSecret(error);
});

for (const prefix of ["svc@", ""]) {
  test(`a connect ${prefix ? "with" : "without"} an app id does not repeat rejected credentials while it retries another address`, async (t) => {
    const { port } = new URL(await (await member(t, undefined, "svc", { admit: "everybody" })).listen("ws://127.0.0.1:0"));
    const tries = { "denied.test:80": 0, "late.test:80": 0 };
    const proxy = http.createServer().on("connect", ({ url }, socket) => {
      tries[url] += 1;
      socket.on("error", () => {});
      if (url === "denied.test:80") return socket.end("HTTP/1.1 407\r\n\r\n");
      if (tries[url] === 1) return socket.end("HTTP/1.1 502\r\n\r\n");
      socket.write(OK);
      forward(socket, port);
    });
    await member(t, `${prefix}ws://denied.test,ws://late.test`, "a", { proxy: `ali:sesame@127.0.0.1:${await listen(t, proxy)}` });
    assert.equal(tries["denied.test:80"], 1);
  });
}

test("the timeout and close each end the connection to a silent proxy", async (t) => {
  const { proxy, address, next, advance } = await setUp(t);
  const app = await caller(t, { proxy });
  for (const [end, expected] of [
    [() => advance(10_000), { reason: "response-timeout", message: new RegExp(`proxy ${address}$`) }],
    [() => app.close(), { reason: "terminated" }],
  ]) {
    const failing = assert.rejects(app.connect("svc@ws://svc.test"), expected);
    const [socket] = await next();
    await Promise.all([failing, once(socket, "close"), end()]);
    assert.equal(setTimeout.clock.countTimers(), 0);
  }
});

test("a dial fails if another package would lead it past the proxy", async (t) => {
  const { proxy, port } = await setUp(t);
  const { request } = http;
  t.mock.method(http, "request", (options) => request({ ...options, agent: new http.Agent() }));
  await assert.rejects(member(t, `svc@ws://127.0.0.1:${port}`, "a", { proxy }), /cannot work here/);
});

test("without the option, a failed or timed-out dial names the variable that would apply", async (t) => {
  const { proxy, advance } = await setUp(t);
  setEnvironment(t, { HTTPS_PROXY: proxy });
  const app = await caller(t, { connectTimeout: 1 });
  const message = /; HTTPS_PROXY is set but unused: set the `proxy` option to `env` to use it$/;
  await assert.rejects(app.connect("svc@ws://svc.test"), { name: "RequestError", reason: "unreachable", message });
  for (const direct of ["svc.test:1", `ws://${await reservedAddress()}`]) await assert.rejects(app.connect(direct), { message: /^[^;]+$/ });
  dns.lookup.mock.mockImplementation(() => advance(1));
  await assert.rejects(app.connect("svc@wss://svc.test"), { name: "RequestError", reason: "response-timeout", message });
});
