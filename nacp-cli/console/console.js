// What a running app looks like to its owner. It talks to the app itself: `nacp-cli console` only passes the bytes on.

import { ignoreRepeats } from "./actions.mjs";
import { CallList } from "./calls.mjs";
import { Connection } from "./connection.mjs";
import { h, setChildren } from "./dom.mjs";
import { EventPanel } from "./events.mjs";
import { age, millis, number } from "./format.mjs";
import { HubPanels } from "./hub-panels.mjs";
import { JobPanel } from "./job-panel.mjs";
import { JobSource } from "./job-source.mjs";
import { parse, parseNumber, print as shown } from "./json.mjs";
import { Panel } from "./panel.mjs";
import { isRefusal, read, stayConnected } from "./requests.mjs";
import { MAX_ROWS, sortLinks } from "./workers.mjs";

/** Milliseconds from one look at links and jobs to the next, and how many looks a plot has: five minutes. */
const LOOK = 1000;
const LOOKS = 300;

const about = await (await fetch("about.json")).json();
const $ = (selector, from = document) => from.querySelector(selector);

function count(section, text) {
  $(`#${section} .count`).textContent = text;
}

// The link to the app.

const connection = new Connection(about);
const { app } = connection;
const own = app.app;
const connecting = setInterval(() => connection.check(), LOOK);
const link = await connection.open();
clearInterval(connecting);

// Links, with the round trips of the last minutes.

const histories = new Map();
const [linksPanel, reportedPanel] = [new Panel("links"), new Panel("reported")];
/** The app's refusal to list its links, and the declaration of that session. It counts and logs each refusal, so it is not asked again. */
let refusal;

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
    history.push(app === own ? connection.roundTrip : state === "online" ? roundTripMs : undefined);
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
  count("links", all.length > links.length ? `${links.length} of ${number(all.length)}` : all.length || "");
}

function showReported(reported) {
  // A gateway also counts the messages that it delivered.
  const rows = Object.entries(reported).filter(([reason]) => reason !== "forwarded").flatMap(([reason, times]) => [
    h("dt", {}, h("span", { className: "name" }, reason), h("span", { className: "soft" }, times === 1 ? "once" : `${number(times)} times`)),
    h("dd", {}, about.reasons[reason] ?? ""),
  ]);
  $("#reported .rows").replaceChildren(...rows);
}

async function askForLinks(options) {
  const { decl } = link;
  if (refusal?.decl === decl) return undefined;
  return link.request("NApp.links", null, options).catch((error) => {
    if (!isRefusal(error)) throw error;
    refusal = { decl, reason: error.reason };
  });
}

async function lookAtLinks() {
  const node = await read(link, askForLinks).catch(() => null);
  if (node === null) return [linksPanel, reportedPanel].forEach((panel) => panel.markStale());
  showLinks(node?.links ?? []);
  showReported(node?.reported ?? {});
  reportedPanel.element.hidden = !node;
  for (const panel of [linksPanel, reportedPanel]) panel.markCurrent();
  // A hub or a gateway requires the same permission for its links and its events.
  events.start(!node && refusal.reason === "forbidden");
}

// Jobs.

let workers = new Set();
const source = new JobSource(app, link);
const panels = new HubPanels(() => jobs.refresh());
const jobs = new JobPanel(source, (page, filter) => {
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
  const calls = new CallList();
  const form = h("form", {},
    ...elements.filter(Boolean),
    isJob && h("label", {}, "Idempotency key: a keyed job continues when this page is closed", key),
    h("div", {}, h("button", { className: "action" }, isJob ? "Run" : "Call")),
    calls.element);
  form.onsubmit = (event) => {
    event.preventDefault();
    calls.start(() => ({ argument: read(), key: key.value || undefined }), (input, onprogress) => {
      const outcome = isJob ? run(name, input, onprogress) : link.request(name, input.argument, { headers: TYPED });
      return input.key ? outcome : stayConnected(outcome);
    });
  };
  const kind = h("span", { className: "soft" }, ` ${isJob ? "job" : "ability"}${!description || description === name ? "" : ` · ${description}`}`);
  return h("details", { data: { name } }, h("summary", {}, h("span", { className: "name" }, name), kind), form);
}

async function run(name, { argument, key }, onprogress) {
  const job = link.run(name, argument, { key, headers: TYPED });
  jobs.refresh();
  for await (const report of job) onprogress(report);
  return job.response();
}

const offersPanel = new Panel("offers");
/** The form of each handler by its declaration, so that a change to another one leaves its input and its calls. */
let offered = new Map();

async function lookAtOffers() {
  const decl = await read(link, (options) => link.introduce(options)).catch((error) => isRefusal(error) && link.decl);
  if (!decl) return offersPanel.markStale();
  const entries = [...decl.abilities.map((entry) => [entry, false]), ...decl.events.map((entry) => [entry, true])];
  offered = new Map(entries.map((entry) => [shown(entry), offered.get(shown(entry)) ?? offer(...entry)]));
  setChildren($("#offers .rows"), [...offered.values()]);
  count("offers", offered.size || "");
  offersPanel.markCurrent();
}

// One look after another. Each fails at once while the link is not online, which marks its panel as stale.

const events = new EventPanel(link);
const looking = new Set();

function look() {
  jobs.poll();
  for (const task of [lookAtConnection, lookAtLinks, lookAtOffers]) {
    if (looking.has(task)) continue;
    looking.add(task);
    task().finally(() => looking.delete(task));
  }
}

async function lookAtConnection() {
  await connection.check();
  events.showConnection(connection.roundTrip !== undefined);
}

app.onlink = (changed) => {
  if (changed === link || changed.state !== "online") jobs.refresh();
  if (changed === link) look();
};
ignoreRepeats();
setInterval(() => {
  events.showRate();
  look();
}, LOOK);
look();
