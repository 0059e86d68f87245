// What a running app looks like to its owner. It talks to the app itself: `nacp-cli console` only passes the bytes on.

import { h } from "./dom.mjs";
import { defaultPatterns, missedLabel } from "./events.mjs";
import { age, number } from "./format.mjs";
import { HubPanels } from "./hub-panels.mjs";
import { JobPanel } from "./job-panel.mjs";
import { JobSource } from "./job-source.mjs";
import { parse, parseNumber, print as shown } from "./json.mjs";
import { NApp } from "../../js/nacp.js";
import { triggersItself } from "../../js/src/base/stream.js";
import { MAX_ROWS, sortLinks } from "./workers.mjs";

/** Milliseconds from one look at links and jobs to the next, and how many looks a plot has: five minutes. */
const LOOK = 1000;
const LOOKS = 300;
/** Events on the page, and those that one picture adds at most. */
const MAX_EVENTS = 500;
const MAX_NEW = 100;

const about = await (await fetch("about.json")).json();
const $ = (selector, from = document) => from.querySelector(selector);

function millis(time) {
  return time === undefined ? "–" : `${time < 10 ? time.toFixed(2) : time.toFixed(0)} ms`;
}

function count(section, text) {
  $(`#${section} .count`).textContent = text;
}

// The link to the app.

const app = new NApp(about.own ?? undefined, { auth: about.auth, heartbeatInterval: 10 * LOOK, connectTimeout: 5000 });
const own = app.app;
const address = new URL("nacp", location.href.replace(/^http/, "ws")).href;
let lostSince;
let roundTrip;

function tellState(link) {
  const state = $("#state");
  lostSince = link.state === "online" ? undefined : (lostSince ?? Date.now());
  state.dataset.state = link.state;
  state.textContent =
    link.state === "online" ? `online, ${millis(roundTrip)}` : `offline for ${age(Date.now() - lostSince)}, reconnecting`;
  document.title = `${link.app} – NACP console`;
}

async function connect() {
  $("#where").textContent = about.target;
  for (;;) {
    try {
      return await app.connect(about.app ? `${about.app}@${address}` : address);
    } catch (error) {
      const { failure } = await (await fetch("about.json")).json().catch(() => ({}));
      $("#state").textContent = failure ?? error.message;
    }
  }
}

const link = await connect();
$("#app").textContent = link.app;
link.onstate = () => {
  tellState(link);
  if (link.state === "online") look();
};

// Whoever goes says so, and is not waited for.
addEventListener("pagehide", () => {
  app.close();
  // `close` would first wait for the apps behind a gateway, and a closing page cannot wait.
  if (link.isGateway) link.disconnect();
});

// Links, with the round trips of the last minutes.

const histories = new Map();

function plot(history) {
  const most = Math.max(...history.map((time) => time ?? 0), 0.001);
  const wide = Math.max(history.length, 30) - 1;
  const points = history.flatMap((time, at) =>
    time === undefined ? [] : [`${((at + wide + 1 - history.length) / wide) * 100},${31 - (time / most) * 29}`],
  );
  const svg = document.createElementNS("http://www.w3.org/2000/svg", "svg");
  svg.setAttribute("viewBox", "0 0 100 32");
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("role", "img");
  svg.setAttribute("aria-label", `round trips of the last ${age(history.length * LOOK)}, at most ${millis(most)}`);
  svg.innerHTML = `<polyline points="${points.join(" ")}"/>`;
  return svg;
}

function showLinks(all) {
  const links = sortLinks(all, workers, own).slice(0, MAX_ROWS);
  for (const known of histories.keys()) if (!links.some(({ app }) => app === known)) histories.delete(known);
  for (const { app, state, roundTripMs } of links) {
    const history = histories.get(app) ?? [];
    history.push(app === own ? roundTrip : state === "online" ? roundTripMs : undefined);
    histories.set(app, history.slice(-LOOKS));
  }
  const rows = links.map((other) => {
    const history = histories.get(other.app);
    const via = other.via && ` via ${other.via}`;
    const waiting = other.waiting > 0 ? `, ${other.waiting} unacknowledged` : "";
    const traffic = `${other.messagesIn} in, ${other.messagesOut} out${waiting}`;
    const state = other.state === "online" ? "" : `${other.state}, `;
    return h("li", {},
      h("div", {},
        h("span", { className: "name", data: { state: other.state } }, other.app), via,
        h("div", { className: "soft" }, other.app === own ? "this page" : state + traffic)),
      plot(history),
      h("span", { className: "now" }, millis(history.at(-1))));
  });
  $("#links .rows").replaceChildren(...rows);
  count("links", all.length > links.length ? `${links.length} of ${number(all.length)}` : all.length);
}

function showReported(reported) {
  // A gateway also counts the messages that it delivered.
  const rows = Object.entries(reported).filter(([reason]) => reason !== "forwarded").flatMap(([reason, times]) => [
    h("dt", {}, h("span", { className: "name" }, reason), h("span", { className: "soft" }, times === 1 ? "once" : `${number(times)} times`)),
    h("dd", {}, about.reasons[reason] ?? ""),
  ]);
  $("#reported .rows").replaceChildren(...rows);
}

// Jobs.

let workers = new Set();
const source = new JobSource(app, link);
const panels = new HubPanels(() => jobs.refresh());
const jobs = new JobPanel($("#jobs"), source, (page, filter) => {
  workers = new Set([...source.workers, ...(page.queues ?? []).flatMap((queue) => queue.workers.map(({ app }) => app))]);
  panels.show(page, filter.app);
});

// What the app offers, with a form for each.

/** The headers for an argument that a person has typed, in which an unknown field is a mistake. */
const TYPED = { "nacp-unknown-fields": "refuse" };

/** An input for a property that a JSON Schema describes; undefined if that takes more than one line. */
function field(name, schema, isRequired) {
  const types = [schema.type].flat().filter((type) => type !== "null");
  const read = { integer: parseNumber, number: Number, string: String, boolean: Boolean }[types[0]];
  if (types.length !== 1 || !read) return undefined;
  if (types[0] === "boolean") {
    const input = h("input", { type: "checkbox", checked: schema.default === true });
    return { label: h("label", { className: "check" }, input, name), value: () => input.checked };
  }
  const isNumeric = types[0] !== "string";
  const input = schema.enum
    ? h("select", {}, ...schema.enum.map((value) => h("option", {}, value)))
    : h("input", { type: isNumeric ? "number" : "text", required: isRequired && isNumeric, step: types[0] === "integer" ? 1 : "any" });
  if (schema.minimum !== undefined) input.min = schema.minimum;
  const label = h("label", {}, schema.description ? `${name}: ${schema.description}` : name, input);
  return { label, value: () => (input.value === "" && !isRequired ? undefined : read(input.value)) };
}

/** Inputs for an argument: one for each property if its schema is that simple, else a text of JSON. */
function inputs(schema) {
  const properties = Object.entries(schema?.properties ?? {});
  const fields = properties.map(([name, property]) => [name, field(name, property, schema.required?.includes(name))]);
  if (fields.length > 0 && fields.every(([, known]) => known)) {
    return {
      elements: fields.map(([, { label }]) => label),
      read: () => Object.fromEntries(fields.map(([name, { value }]) => [name, value()])),
    };
  }
  const text = h("textarea", { spellcheck: false, placeholder: "{}" });
  const hint = schema ? h("details", {}, h("summary", {}, "Argument schema"), h("pre", {}, shown(schema, 1))) : undefined;
  return {
    elements: [h("label", {}, "Argument, as JSON", text), hint],
    read: () => (text.value.trim() === "" ? undefined : parse(text.value)),
  };
}

function offer({ name, description, argument }, isJob) {
  const { elements, read } = inputs(argument && parse(argument));
  const key = h("input", { autocomplete: "off" });
  const result = h("pre", { role: "status" });
  const form = h("form", {},
    ...elements.filter(Boolean),
    isJob && h("label", {}, "Idempotency key: a keyed job continues when this page is closed", key),
    h("div", {}, h("button", {}, isJob ? "Run" : "Call")),
    result);
  form.onsubmit = async (event) => {
    event.preventDefault();
    const began = performance.now();
    const tell = (text, isError) => {
      result.textContent = text;
      result.classList.toggle("error", isError);
    };
    try {
      const argument = read();
      tell("…", false);
      const answer = isJob ? await run(name, argument, key.value, tell) : await link.request(name, argument, { headers: TYPED });
      tell(`${shown(answer, 1)}\n${millis(performance.now() - began)}`, false);
    } catch (error) {
      tell(error.message, true);
    }
  };
  const kind = h("span", { className: "soft" }, ` ${isJob ? "job" : "ability"}${!description || description === name ? "" : ` · ${description}`}`);
  return h("details", { data: { name } }, h("summary", {}, h("span", { className: "name" }, name), kind), form);
}

async function run(name, argument, key, tell) {
  const job = link.run(name, argument, { key: key || undefined, headers: TYPED });
  jobs.refresh();
  for await (const report of job) tell(shown(report), false);
  return job.response();
}

let offered;

async function showOffers() {
  const decl = await link.introduce().catch(() => link.decl);
  const told = shown(decl);
  if (told === offered) return;
  offered = told;
  const offers = [...decl.abilities.map((entry) => offer(entry, false)), ...decl.events.map((entry) => offer(entry, true))];
  $("#offers .rows").replaceChildren(...offers);
  count("offers", offers.length || "");
}

// Events, as fast as they come.

const events = { fresh: [], total: 0, before: 0, isHeld: false, subscriptions: [], pattern: "", isForNative: false };

async function listen(pattern) {
  events.isForNative = link.isNative;
  if (!link.isNative && triggersItself(pattern)) {
    throw new Error("This pattern would freeze a NASDK app. Name its first segment, as in clock:*:*.");
  }
  $("#events form").pattern.placeholder = link.isNative ? "all events" : "names of one or two segments";
  events.pattern = pattern;
  for (const subscription of events.subscriptions.splice(0)) subscription.unsubscribe();
  const patterns = pattern ? [pattern] : defaultPatterns(link.isNative);
  const refusals = await Promise.all(patterns.map((wanted) => hear(wanted).then(() => undefined, (error) => error)));
  // Of all names, it is enough to hear some.
  if (refusals.every(Boolean)) throw refusals[0];
}

async function hear(pattern) {
  const subscription = await link.subscribe(pattern);
  events.subscriptions.push(subscription);
  const read = async () => {
    for await (const event of subscription) {
      events.total += 1;
      events.fresh.push({ ...event, time: new Date() });
      if (events.fresh.length === 1) requestAnimationFrame(showEvents);
      if (events.fresh.length > MAX_NEW) events.fresh.shift();
    }
  };
  read();
}

function showEvents() {
  const fresh = events.fresh.splice(0);
  if (events.isHeld) return;
  const rows = fresh.reverse().map(({ name, payload, time }) =>
    h("li", {},
      h("time", { className: "soft" }, time.toLocaleTimeString("en-GB")),
      h("span", { className: "name" }, name),
      h("span", { title: shown(payload, 1) }, shown(payload))));
  const list = $("#events .rows");
  list.prepend(...rows);
  while (list.children.length > MAX_EVENTS) list.lastChild.remove();
}

function showRate() {
  const rate = events.total - events.before;
  events.before = events.total;
  if (events.total > 0) count("events", `${events.total}, ${rate}/s${missedLabel(events.subscriptions)}`);
}

function listenTo(pattern) {
  const input = $("#events form").pattern;
  const told = (message) => {
    input.setCustomValidity(message);
    if (message) input.reportValidity();
  };
  listen(pattern).then(() => told(""), ({ message }) => told(message));
}

$("#events form").onsubmit = (event) => {
  event.preventDefault();
  listenTo(event.target.pattern.value.trim());
};

// A form with a validation message cannot be submitted.
$("#events form").pattern.oninput = ({ target }) => target.setCustomValidity("");

$("#events [name=hold]").onclick = ({ target }) => {
  events.isHeld = !events.isHeld;
  target.ariaPressed = String(events.isHeld);
};

// One look after another.

let isLooking = false;

async function look() {
  if (isLooking || link.state !== "online") return;
  isLooking = true;
  const ask = (name) => link.request(name, null, { timeout: 5000 }).catch(() => undefined);
  try {
    const began = performance.now();
    if (await ask("NApp.heartbeat")) roundTrip = performance.now() - began;
    jobs.poll();
    const [node] = await Promise.all([ask("NApp.links"), showOffers()]);
    if (node) {
      showLinks(node.links);
      showReported(node.reported);
    }
  } finally {
    isLooking = false;
  }
}

setInterval(() => {
  tellState(link);
  showRate();
  // The patterns that suit a native app can harm a NASDK app that has replaced it.
  if (link.state === "online" && events.isForNative && !link.isNative) listenTo(events.pattern);
  look();
}, LOOK);
tellState(link);
look();
listenTo("");
