// Uses the client of the services in `tests/web/typescript`. `check.js` runs it.

import { connect } from "nacp/client";

import { Chat, type ChatClient, Values, type ValuesClient } from "./client.js";

export type Echoed<Name extends keyof ValuesClient> = Awaited<ReturnType<ValuesClient[Name]>>;
export type Item<Name extends keyof ChatClient> = ReturnType<ChatClient[Name]> extends AsyncIterable<infer T> ? T : never;
export type Result<Name extends keyof ChatClient> =
  ReturnType<ChatClient[Name]> extends { response(): Promise<infer T> } ? T : Awaited<ReturnType<ChatClient[Name]>>;
export type Failure<Name extends "post" | "reply"> = ChatClient[Name] extends { isError(error: unknown): error is infer E } ? E["value" & keyof E] : never;

type Sent<Name extends keyof ValuesClient> = NonNullable<Parameters<ValuesClient[Name]>[0]>["value"];

/** Compares a value that has arrived with the expected one, and has the compiler check it against a type. */
type Check = (type: string, value: unknown, expected: unknown) => void;

const ID = "67e55044-10b1-426f-9247-bb680e5fe0c8";

export async function run(url: string, check: Check) {
  const connection = connect(url);
  try {
    await values(Values(connection), check);
    await methods(Chat(connection), check);
  } finally {
    await connection.close();
  }
}

async function values(client: ValuesClient, check: Check) {
  async function echo<Name extends keyof ValuesClient>(name: Name, value: Sent<Name>, expected: unknown = value) {
    const method = client[name] as (args: object) => Promise<unknown>;
    check(`Echoed<"${name}">`, await method({ value }), expected);
  }
  await echo("external", "Unit");
  await echo("external", { Newtype: 1 });
  await echo("external", { Tuple: [1, "a"] });
  await echo("external", { Struct: { id: ID } });
  await echo("internal", { type: "Unit" });
  await echo("internal", { type: "Newtype", x: 1, y: -2 });
  await echo("internal", { type: "Empty" });
  await echo("internal", { type: "Struct", id: ID, size: 2n ** 60n, data: Uint8Array.of(1) });
  await echo("adjacent", { t: "Unit" });
  await echo("adjacent", { t: "Newtype", c: 1 });
  await echo("adjacent", { t: "Tuple", c: [1, "a"] });
  await echo("adjacent", { t: "Struct", c: { id: ID } });
  await echo("untagged", null);
  await echo("untagged", [7, "a", { x: 1, y: 2 }, [null]]);
  await echo("flattened", { name: "a", x: 1, y: 2, t: "Struct", c: { id: ID } });
  await echo("optional", { Idle: null });
  await echo("optional", { Busy: { load: 1 }, t: "Newtype", c: 1 });
  await echo("tagged", { type: "Counts", a: 1 });
  await echo("open", { id: 1, colour: "red" });
  await echo("renamed", { firstName: "a", 'a "b"': 1, in: 2 }, { firstName: "a", 'a "b"': 1, out: 2 });
  const given = [{}, { count: 1, optional: undefined, tags: ["a"], _secret: "b" }];
  await echo("defaults", { all: given }, { all: [{ count: 0, optional: null, computed: 0 }, { count: 1, optional: null, tags: ["a"], computed: 0 }] });
  const leaf = { left: null, named: {} };
  await echo("tree", { left: { named: {} }, named: { a: leaf } }, { left: leaf, named: { a: leaf } });
  await echo("generics", [{ items: [1] }, { items: ["dark-red"] }]);
  await echo("equalNames", [{ x: 1, y: 2 }, { label: "a" }, true, "c", 3]);
  await echo("tuples", [null, 1.5, ["a", true], null, { Err: "b" }]);
  await echo("maps", { by_text: { a: 1 }, by_number: { [-1]: true }, by_enum: { green: 2 }, by_id: { [ID]: 3 }, set: [4, 5] });
  await echo("option", null);
  await echo("option", [1, null]);
  await echo("binary", { bytes: Uint8Array.of(1), numbers: [2], fixed: [3, 4], own: [5] });
  await echo("numbers", { unsigned: 2 ** 53 - 1, signed: -(2 ** 40), wide: 1, single: 0.5, bounded: 1e12 });
  const wide = { unsigned: 2n ** 64n - 1n, signed: -(2n ** 63n), wide: -(2n ** 100n), bounded: 0 };
  await echo("numbers", { ...wide, single: 123_456_789 }, { ...wide, single: 123_456_792 });
  await echo("ids", [ID, "::1"]);
  const times = { at: "2026-02-03T04:05:06.789Z", day: "2026-02-03", took: { secs: 1, nanos: 2 } };
  await echo("times", times);
  await echo("times", { ...times, at: new Date(times.at) }, times);
  await echo("dynamic", { a: [1, 1.5, "b", null] });
}

async function methods(chat: ChatClient, check: Check) {
  check('Result<"post">', await chat.post({ text: "hello" }), 1);
  const room = chat.room();
  check('Item<"room">', await room.recv(), { recent: ["hello"] });
  room.close();
  check('Result<"attach">', await chat.attach([Uint8Array.of(1, 2), Uint8Array.of(3)]), 3);
  for await (const bytes of chat.encode([{ word: "a" }])) check('Item<"encode">', bytes, Uint8Array.of(97));
  const job = chat.summarize();
  for await (const token of job) check('Item<"summarize">', token, { word: "none" });
  check('Result<"summarize">', await job.response(), null);
  await chat.clearAll().response();

  const refusal: unknown = await chat.post({ text: "too long" }).catch((error) => error);
  check("boolean", chat.reply.isError(refusal), false);
  if (chat.post.isError(refusal) && refusal.value.type === "TooLong") {
    check('Failure<"post">', { ...refusal.value, limit: refusal.value.limit satisfies number }, { type: "TooLong", limit: 5 });
  }
  try {
    for await (const token of chat.reply({ text: "a " })) check('Item<"reply">', token, { word: "a" });
  } catch (error) {
    if (!chat.reply.isError(error)) throw error;
    check('Failure<"reply">', error.value, { type: "Empty" });
  }
}

/** This is only compiled. */
export async function misuse(chat: ChatClient, client: ValuesClient, error: unknown) {
  // @ts-expect-error: no such method
  chat.absent();
  // @ts-expect-error: the argument is required
  chat.post();
  // @ts-expect-error: wrong type
  chat.post({ text: 7 });
  // @ts-expect-error: misspelt parameter
  chat.summarize({ topik: "a" });
  // @ts-expect-error: an upload needs its input
  chat.attach();
  // @ts-expect-error: wrong items
  chat.attach(["a"]);
  // @ts-expect-error: a stream takes no key
  chat.reply({ text: "a" }, { key: "b" });
  // @ts-expect-error: the result may be a bigint
  (await chat.attach([])) satisfies number;
  // @ts-expect-error: the result may be null
  (await chat.summarize().response()).length;
  // @ts-expect-error: its items are unknown
  for await (const item of chat.opaque()) item.toString();
  // @ts-expect-error: not every variant has a limit
  if (chat.post.isError(error)) error.value.limit;
  // @ts-expect-error: no such variant
  client.external({ value: "Other" });
  // @ts-expect-error: the fields of another variant
  client.internal({ value: { type: "Struct", x: 1, y: 2 } });
  // @ts-expect-error: the content of another variant
  client.adjacent({ value: { t: "Newtype", c: [1, "a"] } });
  // @ts-expect-error: a flattened field is missing
  client.flattened({ value: { name: "a", x: 1, t: "Unit" } });
  // @ts-expect-error: the name in the other direction
  client.renamed({ value: { firstName: "a", 'a "b"': 1, out: 2 } });
  // @ts-expect-error: the other instance of a generic type
  client.generics({ value: [{ items: ["green"] }, { items: [] }] });
  // @ts-expect-error: the other type of that name
  client.equalNames({ value: [{ label: "a" }, { label: "a" }, true, "c", 3] });
  // @ts-expect-error: the tuple is too short
  client.ids({ value: [ID] });
  // @ts-expect-error: a nested Vec<u8> is no Uint8Array
  (await client.binary({ value: { bytes: Uint8Array.of(), numbers: [], fixed: [1, 2], own: [] } })).numbers satisfies Uint8Array;
  // @ts-expect-error: a date arrives as text
  (await client.times({ value: { at: new Date(), day: "", took: { secs: 0, nanos: 0 } } })).at.getTime();
}
