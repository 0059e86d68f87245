// Leaving a draining server, in virtual time and with the test playing that server (specification, section 4.10).

import assert from "node:assert/strict";
import { test } from "node:test";

import { NApp } from "../nacp.js";
import { ClientApp } from "../src/client/client-app.js";
import { CLOSING } from "../src/wire/ids.js";
import { crash } from "./network.js";
import { ack, ofType, range, request, requestsTo, settled, virtualTime, watch as observe } from "./scenario.js";
import { Server } from "./stream-server.js";

const DRAINING = { error: "draining", isUnavailable: true, isDraining: true };
const OPTIONS = { ackTimeout: Infinity, heartbeatInterval: Infinity };

/** Returns a page that is online. Each backoff is the longest possible. */
async function page(t, { peer, ...options } = {}) {
  const advance = virtualTime(t);
  t.mock.method(Math, "random", () => 1);
  const app = new ClientApp({ ...OPTIONS, ...options }, "app");
  t.after(() => crash(app));
  const server = new Server(app);
  app.start("server@localhost");
  await server.up("1", peer);
  return { app, server, advance, link: app.server };
}

/** Resolves once the client has checked whether it is idle. */
const reviewed = () => settled().then(settled);

/** Refuses each call to `post` on the present connection. A repeated response is ignored. */
function refuseAll({ wire }, payload = DRAINING) {
  for (const call of requestsTo(wire, "post")) wire.answer(call, payload, { isOk: false, whyNotOk: "processor-rejected" });
  return reviewed();
}

const posted = ({ wire }) => requestsTo(wire, "post").map(({ payload }) => payload);

function post(link, value, options) {
  return observe(link.request("post", value, options));
}

test("4.10.2: an idle page acknowledges the refusal, leaves, and sends the request to the successor", async (t) => {
  const { app, link, server } = await page(t);
  const call = post(link, 1);
  const { wire } = server;
  const refusal = wire.say("response", { meta: { parentId: wire.heard.at(-1).id, isOk: false, whyNotOk: "processor-rejected" }, payload: DRAINING });
  await reviewed();
  assert.deepEqual(wire.heard.slice(-2).map(({ type, meta }) => [type, meta.parentId]), [["ack", refusal], ["ack", CLOSING]]);
  assert.deepEqual([wire.closed, app.state, app.error], ["peer-draining", "connecting", undefined]);
  await server.up("2");
  server.wire.answer(requestsTo(server.wire, "post")[0]);
  await reviewed();
  assert.deepEqual([posted(server), call.state, app.state], [[1], "resolved", "online"]);
});

test("4.10.2: an interrupted watch makes it leave, and reopens at the successor without a backoff", async (t) => {
  const { link, server } = await page(t);
  link.watch("level");
  await server.respond("processor-rejected", { ...DRAINING, hasStarted: true });
  await reviewed();
  assert.equal(server.wire.closed, "peer-draining");
  await server.up("2");
  assert.equal(requestsTo(server.wire, "NApp.stream").length, 1);
});

test("4.10.2: a refusal without `isDraining`, or a result with it, marks nothing", async (t) => {
  const { link, server } = await page(t);
  post(link, 1);
  link.request("echo");
  server.wire.answer(requestsTo(server.wire, "echo")[0], DRAINING);
  await refuseAll(server, { isUnavailable: true });
  assert.equal(server.wire.closed, undefined);
});

test("4.10.5: the main entry stays, and so does a page at a gateway", async (t) => {
  const atGateway = await page(t, { peer: { isGateway: true } });
  const app = new NApp("app", OPTIONS);
  t.after(() => crash(app));
  const server = new Server(app);
  const link = await app.connect("server@localhost", { forever: true });
  await server.up();
  for (const setup of [atGateway, { link, server }]) {
    post(setup.link, 1);
    await refuseAll(setup.server);
    assert.deepEqual([posted(setup.server), setup.server.wire.closed], [[1], undefined]);
  }
});

/** Each opens something, and returns the steps that end it. */
const OPEN = {
  "a call": ({ link, server: { wire } }) => {
    link.request("slow");
    return [() => ack(wire, requestsTo(wire, "slow")[0].id), () => wire.answer(requestsTo(wire, "slow")[0])];
  },
  "a call that times out": ({ link, server: { wire }, advance }) => {
    observe(link.request("slow", {}, { timeout: 50 }));
    return [() => ack(wire, requestsTo(wire, "slow")[0].id), () => advance(50)];
  },
  "a subscribe": ({ link, server: { wire } }) => {
    link.subscribe("news");
    return [() => wire.answer(ofType(wire, "subscribe")[0])];
  },
  "a download": ({ link, server }) => {
    link.stream("count");
    return [() => server.send(1), () => server.succeed().then(() => ofType(server.wire, "signal").forEach(({ id }) => ack(server.wire, id)))];
  },
  "the notice of a dropped call": ({ link, server: { wire } }) => {
    const controller = new AbortController();
    observe(link.request("slow", {}, { signal: controller.signal }));
    ack(wire, requestsTo(wire, "slow")[0].id);
    controller.abort();
    const [notice] = requestsTo(wire, "NApp.abandon");
    return [() => ack(wire, notice.id), () => wire.answer(notice)];
  },
  "the abort of a job": ({ link, server: { wire } }) => {
    const controller = new AbortController();
    ack(wire, link.run("work", {}, { signal: controller.signal }).id);
    controller.abort();
    return [() => ack(wire, ofType(wire, "signal")[0].id)];
  },
  "an unacknowledged response": ({ server: { wire } }) => {
    request(wire, "NApp.introduce");
    return [() => ack(wire, ofType(wire, "response")[0].id)];
  },
};

for (const [what, open] of Object.entries(OPEN)) {
  test(`4.10.2: it waits for ${what}`, async (t) => {
    const setup = await page(t);
    const steps = open(setup);
    post(setup.link, 1);
    await refuseAll(setup.server);
    for (const step of steps) {
      assert.equal(setup.server.wire.closed, undefined);
      await step();
      await reviewed();
    }
    assert.equal(setup.server.wire.closed, "peer-draining");
  });
}

test("4.10.2: the mark ends with its connection", async (t) => {
  const { link, server } = await page(t);
  const slow = observe(link.request("slow"));
  post(link, 1);
  await refuseAll(server);
  server.wire.cut();
  await server.up("2");
  server.wire.answer(requestsTo(server.wire, "post")[0]);
  await reviewed();
  assert.deepEqual([slow.state, server.wire.closed], ["session-lost", undefined]);
});

test("4.10.3: a subscription continues at the same instance, and is made again at another", async (t) => {
  const { link, server, advance } = await page(t);
  const subscribing = link.subscribe("news");
  server.wire.answer(ofType(server.wire, "subscribe")[0]);
  await subscribing;
  post(link, 1);
  for (const [instance, subscribes] of [["1", 0], ["2", 1]]) {
    await refuseAll(server);
    await server.up(instance);
    assert.equal(ofType(server.wire, "subscribe").length, subscribes);
    await advance(250);
  }
});

test("4.10.3: requests of the gap follow the refused ones, exceed no cap, and survive the same instance", async (t) => {
  const { link, server, advance } = await page(t, { limits: { queueMaxCount: 2 } });
  const calls = [post(link, 0), post(link, 1)];
  await refuseAll(server);
  calls.push(post(link, 2), post(link, 3), post(link, 4));
  await server.up("1");
  assert.deepEqual(posted(server), range(5));
  await advance(250);
  await refuseAll(server);
  await server.up("2");
  assert.deepEqual([posted(server), calls.map(({ state }) => state)], [range(5), Array(5).fill("pending")]);
});

test("4.10.3: without a successor the page is offline after one dial, and a request that expires has not run", async (t) => {
  const { app, link, server, advance } = await page(t, { grace: 1000 });
  const outcomes = [{ timeout: 500 }, {}].map((options) => link.request("post", 1, options).catch((error) => error));
  await refuseAll(server);
  await advance(99);
  assert.equal(app.state, "connecting");
  await advance(1);
  assert.deepEqual([app.state, app.error.reason], ["offline", "unreachable"]);
  for (const time of [400, 500, 1]) await advance(time);
  const errors = await Promise.all(outcomes);
  assert.deepEqual(errors.map(({ reason, mayHaveRun }) => [reason, mayHaveRun]), Array(2).fill(["unreachable", false]));
});

test("4.10.3: each departure redials within the first reconnect delay, however short its connection was", async (t) => {
  const { app, link, server, advance } = await page(t);
  const dials = t.mock.method(app, "open").mock;
  for (const wait of [250, 500, 1000]) {
    post(link, 1);
    await refuseAll(server, { ...DRAINING, hasStarted: true });
    assert.equal(server.wire.closed, "peer-draining");
    dials.resetCalls();
    await advance(100);
    assert.equal(dials.callCount(), 1);
    await advance(wait - 100);
    await server.up("1");
  }
});

test("4.10.3: failed dials after a departure still back off", async (t) => {
  const { app, link, server, advance } = await page(t);
  const dials = t.mock.method(app, "open").mock;
  post(link, 1);
  await refuseAll(server);
  for (const [n, delay] of [100, 200, 400, 800].entries()) {
    await advance(delay - 1);
    assert.equal(dials.callCount(), n);
    await advance(1);
    assert.equal(dials.callCount(), n + 1);
  }
});

test("4.10.3: departures do not keep a refused request waiting beyond the grace period", async (t) => {
  const { link, server, advance } = await page(t, { grace: 1000 });
  const call = post(link, 1);
  for (const time of [600, 600]) {
    await refuseAll(server);
    await advance(time);
    await server.up("1");
  }
  await refuseAll(server);
  assert.equal(call.state, "unreachable");
});

test("4.10.3: nor does a late departure without a successor", async (t) => {
  const { link, server, advance } = await page(t, { grace: 1000 });
  link.request("slow");
  const call = post(link, 1);
  await advance(900);
  await refuseAll(server);
  server.wire.answer(requestsTo(server.wire, "slow")[0]);
  await reviewed();
  await advance(100);
  await reviewed();
  assert.deepEqual([server.wire.closed, call.state], ["peer-draining", "unreachable"]);
});

test("4.10.3: a refused job that is aborted during the gap ends at once, and never reaches the successor", async (t) => {
  const { link, server } = await page(t);
  const job = link.run("post", 1);
  await refuseAll(server);
  const [abort, response] = [observe(job.abort()), observe(job.response())];
  await reviewed();
  await server.up("2");
  assert.deepEqual([abort.state, response.state, posted(server)], ["resolved", "aborted", []]);
});

test("4.10.4: the wait between departures doubles from 250 ms to 4 s, and starts over after 10 s", async (t) => {
  const { link, server, advance } = await page(t);
  const interrupt = async () => {
    post(link, 1);
    await refuseAll(server, { ...DRAINING, hasStarted: true });
  };
  const expectWaits = async (waits) => {
    await interrupt();
    for (const wait of waits) {
      assert.equal(server.wire.closed, "peer-draining");
      await server.up("1");
      await interrupt();
      await advance(wait - 1);
      await reviewed();
      assert.equal(server.wire.closed, undefined, `${wait}`);
      await advance(1);
      await reviewed();
    }
    assert.equal(server.wire.closed, "peer-draining");
    await server.up("1");
  };
  await expectWaits([250, 500, 1000, 2000, 4000, 4000]);
  await advance(10_000);
  await expectWaits([250, 500]);
});
