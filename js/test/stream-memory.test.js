// The memory of streams, in virtual time (specification, sections 17.7 and 17.8).

import assert from "node:assert/strict";
import { test } from "node:test";

// This import comes first, because it replaces globals that the package reads when it loads.
import { Simulator } from "./simulation/simulator.js";
import { BLOCKED, NO_DATA, RESET, WORKER, encodePrefix } from "../src/wire/segment.js";
import { Server, ServerLink } from "./simulation/crowd-server.js";

const [KIB, MIB, GIB] = [1 << 10, 1 << 20, 1 << 30];
const PAIR = 8 * KIB;
const ZEROS = new Uint8Array(MIB);

/** A server whose links send nothing, so only what it receives is charged. */
class Rig extends Simulator {
  process = this.spawn();
  #count = 0;

  constructor(limits) {
    super({ entropy: 1 });
    this.server = new Server(limits);
  }

  link() {
    return Object.assign(new ServerLink(this.server, `peer-${this.#count++}`), { state: "offline" });
  }

  upload(link = this.link()) {
    return new Upload(link, this.#count++);
  }

  /** Charges another link. Returns the function that releases it. */
  occupy(bytes) {
    return this.link().account.hold(bytes - KIB);
  }

  /** Runs a task in the server's process, and lets some milliseconds pass. */
  async run(task, time = 0) {
    this.process.queue("input", task);
    await this.advance(time);
  }
}

/** Sizes include an item's length. */
class Upload {
  sent = 0;
  #end = 0;

  constructor(link, id) {
    [this.link, this.pair] = [link, link.open(id, false)];
  }

  get unused() {
    return this.pair.credit - this.sent;
  }

  say(offset, data, flags = 0) {
    this.link.receive({ flags, id: this.pair.id, credit: 0, offset, data });
  }

  announce(size) {
    this.#end = this.sent + size;
    this.say(this.sent, encodePrefix(size - 4));
    this.sent += 4;
    this.pair.read();
    return this;
  }

  /** Sends the item while it has credit, up to an offset. Returns whether the server has read it. */
  send(end = this.#end) {
    for (let count; (count = Math.min(this.unused, end - this.sent, MIB)) > 0; this.sent += count) this.say(this.sent, ZEROS.subarray(0, count));
    return this.pair.read() !== undefined;
  }

  /** Sends one item with `blocked`. The server reads it, and then finds no other. */
  block(size = this.unused) {
    this.say(this.sent, Buffer.concat([encodePrefix(size - 4)], size), BLOCKED);
    this.sent += size;
    while (this.pair.read());
    return this;
  }
}

test("17.7.1: a length costs no more than its pair, and a scattered byte no page", () => {
  const upload = new Rig().upload().announce(GIB);
  assert.deepEqual([upload.link.account.bytes, upload.link.allocated], [PAIR, 256]);
  for (let n = 1; n <= 1000; n++) upload.say(n * 8192, Uint8Array.of(1));
  assert.deepEqual([upload.link.account.bytes, upload.link.allocated], [PAIR - 512 + 353_000, 1256]);
});

test("17.7.1: a closed pair keeps only its complete items", () => {
  const upload = new Rig().upload();
  upload.say(0, Uint8Array.of(0, 0, 0, 1, 5, 0, 1, 0, 0, ...new Uint8Array(5000)));
  upload.say(9000, Uint8Array.of(1));
  upload.pair.close();
  assert.deepEqual([upload.link.account.bytes, upload.pair.read(), upload.pair.inflow.allocated], [0, Uint8Array.of(5), 0]);
});

test("17.7.1: waiting cancels are charged", () => {
  const link = new Rig().link();
  for (let id = 0; id < 100; id++) link.receive({ flags: WORKER, id, credit: 0, offset: 0, data: NO_DATA });
  assert.equal(link.account.bytes, 6400);
});

test("17.7.1: unsent items are charged, except the last", () => {
  const { pair, link } = new Rig().upload();
  pair.write(ZEROS.subarray(0, 10_000));
  assert.equal(link.account.bytes, PAIR);
  pair.write(ZEROS);
  // The first KiB is part of the pair.
  assert.equal(link.account.bytes, PAIR - KIB + pair.outflow.allocated - (4 + MIB));
});

test("17.7.2: an app keeps its share of credit when others leave the rest unused", () => {
  const rig = new Rig();
  for (let n = 0; n < 63; n++) for (let [link, count] = [rig.link(), 0]; count < 8; count++) rig.upload(link).announce(128 * MIB);
  const upload = rig.upload();
  assert.deepEqual([upload.unused, upload.announce(MIB).unused, upload.send()], [32 * KIB, 64 * KIB, true]);
});

test("17.7.2: an app's idle streams leave its next one a useful step", () => {
  const rig = new Rig();
  const link = rig.link();
  for (let n = 0; n < 40; n++) rig.upload(link).announce(8 * MIB);
  assert.equal(rig.upload(link).announce(MIB).unused >> 10, 73);
});

test("17.3.2: a blocked stream is widened 16 times, and the link's later streams start with that window", () => {
  const rig = new Rig();
  const upload = rig.upload();
  const windows = [upload.block(), rig.upload(upload.link), rig.upload()].map(({ unused }) => unused);
  assert.deepEqual(windows, [MIB, MIB, 64 * KIB]);
  const limited = new Rig({ streamWindow: 100 * KIB }).upload();
  assert.equal(limited.block().unused, 100 * KIB);
});

test("17.3.2: a peer that sets `blocked` earns at most 16 times the bytes that it has sent", () => {
  const rig = new Rig();
  const upload = rig.upload();
  for (let n = 0; n < 512; n++) upload.block(8);
  for (let n = 0; n < 100; n++) {
    upload.say(upload.sent, NO_DATA, BLOCKED);
    upload.say(0, ZEROS.subarray(0, upload.sent), BLOCKED);
    upload.pair.read();
  }
  assert.deepEqual([upload.pair.credit, rig.upload(upload.link).unused], [64 * KIB, 64 * KIB]);
  assert.equal(upload.block(KIB).unused, 80 * KIB);
  // The bytes before a gap are all that counts.
  const scattered = rig.upload();
  scattered.say(64 * KIB - 1, Uint8Array.of(0), BLOCKED);
  assert.deepEqual([scattered.pair.read(), scattered.pair.credit], [undefined, 64 * KIB]);
});

test("17.3.2: a window is widened during a large item only if the whole item then fits", async () => {
  for (const [size, credit] of [[MIB, MIB], [MIB + 1, 64 * KIB]]) {
    const rig = new Rig();
    const upload = rig.upload();
    // While memory is short, the item is a large one and gets no step.
    const release = upload.link.account.hold(1472 * MIB);
    await rig.run(() => upload.announce(size));
    await rig.run(() => {
      release();
      upload.pair.inflow.handleContent({ flags: BLOCKED, offset: 4, data: ZEROS.subarray(4, 64 * KIB) }, 64 * KIB);
      upload.pair.read();
    });
    assert.deepEqual([upload.pair.credit, rig.process.timers.size], [credit, size === MIB ? 0 : 1]);
  }
});

test("17.8: widened and remembered windows take only spare credit, and leave later streams their first", () => {
  const rig = new Rig({ memoryMax: 128 * MIB });
  const link = rig.link();
  const widened = Array.from({ length: 3 }, () => rig.upload(link).block(64 * KIB).unused / KIB);
  assert.deepEqual(widened, [512, 64, 64]);
  const roomy = new Rig();
  const first = roomy.upload().block().block();
  assert.equal(first.unused, 8 * MIB);
  first.pair.close();
  const windows = Array.from({ length: 300 }, () => roomy.upload(first.link).unused >> 10);
  assert.deepEqual([windows.slice(0, 3), windows.indexOf(64), windows.at(-1), roomy.upload().unused], [[2048, 1024, 512], 5, 64, 64 * KIB]);
});

test("17.7.3: windows shrink to the app's share at an eighth of the memory, and to 1 KiB at the ceiling", () => {
  const windowAt = (usage) => {
    const rig = new Rig({ memoryMax: 8 * MIB });
    rig.occupy(usage * KIB - PAIR);
    const upload = rig.upload();
    upload.announce(upload.unused).send();
    return upload.unused / KIB;
  };
  assert.deepEqual([16, 640, 1024, 5888].map(windowAt), [128, 36, 16, 1]);
});

test("17.7.4: an app's items beyond three quarters of the memory wait without a timer, smallest first", async () => {
  const rig = new Rig({ memoryMax: 8 * MIB });
  const link = rig.link();
  const uploads = Array.from({ length: 6 }, () => rig.upload(link));
  await rig.run(() => [1500, 1500, 1500, 1500, 1400, 1300].forEach((size, n) => uploads[n].announce(size * KIB)));
  assert.deepEqual([uploads[5].send(), rig.process.timers.size], [false, 0]);
  assert.deepEqual([0, 4, 5, 4].map((n) => uploads[n].send()), [true, false, true, true]);
});

test("17.7.4: smaller items overtake a large one only for a while", () => {
  const rig = new Rig({ memoryMax: 8 * MIB });
  const link = rig.link();
  const [large, ...small] = Array.from({ length: 9 }, () => rig.upload(link));
  for (const upload of small) upload.announce(MIB);
  large.announce(1.5 * MIB);
  let overtaken = 0;
  for (let turn = 0; turn < 100 && !large.send(); turn++) {
    if (!small[turn % 8].send()) continue;
    small[turn % 8].announce(MIB);
    overtaken += 1;
  }
  assert.equal(overtaken, 4);
});

test("17.7.5: announced items keep no other waiting while memory is ample", async () => {
  const rig = new Rig();
  await rig.run(() => [GIB, GIB, 383 * MIB].forEach((size) => rig.upload().announce(size)));
  await rig.run(() => assert.equal(rig.upload().announce(MIB).send(), true));
});

/** Two apps are sending the largest item. The first has the reservation. */
async function contended() {
  const rig = new Rig({ memoryMax: 2 * MIB });
  const [first, second] = [rig.upload(), rig.upload()];
  await rig.run(() => (first.announce(MIB).send(90 * KIB), first.send(first.pair.credit), second.announce(MIB).send()));
  const resumedAt = async (upload) => (await rig.advance(10_000, () => upload.unused > 0), upload.unused > 0 && rig.clock.now);
  return { rig, first, second, resumedAt };
}

test("17.7.6: a reservation lapses after a second without 1/256 of its item", async () => {
  for (const [bytes, time] of [[4095, 1000], [4096, 1500]]) {
    const { rig, first, second, resumedAt } = await contended();
    await rig.advance(500);
    await rig.run(() => first.send(first.sent + bytes));
    assert.equal(await resumedAt(second), time);
  }
});

test("17.7.6: a trickle for a small item keeps a large one waiting for only a second", async () => {
  const rig = new Rig({ memoryMax: 2 * MIB });
  const [small, large] = [rig.upload(), rig.upload()];
  rig.occupy(350 * KIB);
  await rig.run(() => (small.announce(200 * KIB).send(small.pair.credit), large.announce(MIB).send()));
  // 2.5 KiB a second are more than 1/256 of the small item, and less than 1/256 of the large one.
  for (let n = 0; n < 20 && large.unused === 0; n++) await rig.run(() => small.send(small.sent + KIB), 400);
  assert.equal(rig.clock.now, 1200);
});

test("17.7.6: a reset ends a reservation", async () => {
  const { rig, first, second, resumedAt } = await contended();
  await rig.run(() => first.say(first.sent, NO_DATA, RESET));
  assert.equal(await resumedAt(second), 20);
});

test("17.7.6: a stream's next item does not overtake one that waits", async () => {
  const { rig, first, second, resumedAt } = await contended();
  await rig.run(() => first.send(MIB - 1), 30);
  await rig.run(() => assert.deepEqual([first.send(), first.announce(MIB).send()], [true, false]));
  assert.equal(await resumedAt(second), 40);
});

test("17.7.6: an item that needs only one more step overtakes", async () => {
  const { rig, first } = await contended();
  await rig.run(() => first.send(600 * KIB));
  await rig.run(() => assert.deepEqual([10, 100].map((size) => rig.upload().announce(size * KIB).send()), [true, false]));
});

test("17.7.6: two items that stall in turn both finish", async () => {
  for (let stall = 100; stall < 500; stall += 20) {
    const { rig, first, second } = await contended();
    await rig.run(() => first.send(stall * KIB), 2000);
    await rig.run(() => second.send(800 * KIB), 2000);
    for (const upload of [first, second, first, second]) await rig.run(() => upload.send(), 100);
    assert.deepEqual([stall, first.sent, second.sent], [stall, MIB, MIB]);
  }
});

test("17.7.6: an item that no longer fits causes no eviction, and waits for a release without a timer", async () => {
  const rig = new Rig({ memoryMax: 2 * MIB });
  const upload = rig.upload();
  await rig.run(() => upload.announce(MIB).send(100 * KIB));
  const release = rig.occupy(600 * KIB);
  await rig.run(() => assert.equal(upload.send(), false));
  assert.equal(rig.process.timers.size, 0);
  await rig.run(release, 30);
  await rig.run(() => assert.equal(upload.send(), true));
});

test("17.7.6: a small item passes peers that stay just below their eviction", async () => {
  const rig = new Rig({ memoryMax: 8 * MIB });
  rig.occupy(5900 * KIB);
  await rig.run(() => assert.deepEqual([120, 121].map((size) => rig.upload().announce(size * KIB).send()), [true, false]));
});

test("17.7.7: no large item begins while its app's handlers have more than the memory to send", () => {
  const rig = new Rig({ memoryMax: 2 * MIB });
  const link = rig.link();
  const [one, other, upload] = [rig.upload(link), rig.upload(link), rig.upload(link)];
  for (const { pair } of [one, other]) pair.write(ZEROS);
  assert.deepEqual([upload, rig.upload()].map((each) => each.announce(100 * KIB).send()), [false, true]);
  one.pair.close();
  assert.equal(upload.send(), true);
});

test("17.7.8: a caller opens streams beyond the ceiling only within 1/64 of its memory", () => {
  const rig = new Rig({ memoryMax: MIB });
  rig.occupy(736 * KIB - PAIR);
  assert.deepEqual([1, 2, 3].map((id) => rig.link().open(id, true).isClosed), [false, false, true]);
});

test("without a memory limit, a large item is granted whole", () => {
  const upload = new Rig({ memoryMax: Infinity }).upload();
  assert.deepEqual([upload.unused, upload.announce(GIB).pair.credit], [64 * KIB, GIB]);
});
