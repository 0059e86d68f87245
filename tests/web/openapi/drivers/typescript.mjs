// Drives the client of openapi-generator's `typescript-fetch`. `conftest.py` describes the protocol.

import { createInterface } from "node:readline";

import * as generated from "./client.mjs";

const configuration = new generated.Configuration({ basePath: process.argv[2] });
const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const pascal = (name) => camel(`_${name}`);

/** Calls a model's `FromJSON` or `ToJSON`. A primitive has no model. */
const convert = (model, direction, value) => (model ? generated[model + direction](value) : value);

async function send({ service, operation, parameters }) {
  const api = new generated[`${pascal(service)}Api`](configuration);
  const name = camel(`${service}_${operation}`);
  const { body, ...others } = parameters;
  const request = Object.fromEntries(Object.entries(others).map(([key, it]) => [camel(key), it]));
  if (typeof body === "string") request.body = new Blob([body]);
  else if (body) {
    // Types are erased, so the generated code tells which models it converts.
    const [, model, parameter] = /body: (?:(\w+)ToJSON\()?requestParameters\["(\w+)"\]/.exec(api[`${name}RequestOpts`]);
    request[parameter] = convert(model, "FromJSON", body);
  }
  try {
    const result = await api[name](request);
    if (result instanceof Blob) return { value: await result.text() };
    const model = /(\w+)FromJSON/.exec(api[`${name}Raw`])?.[1];
    const isList = /jsonValue\.map\(/.test(api[`${name}Raw`]);
    const plain = (it) => convert(model, "ToJSON", it);
    return { value: isList ? result.map(plain) : plain(result) };
  } catch (error) {
    if (!(error instanceof generated.ResponseError)) throw error;
    // This client leaves a failure's body to its caller.
    const model = generated[`${pascal(name)}ProblemFromJSON`] ? `${pascal(name)}Problem` : "Problem";
    return { problem: convert(model, "ToJSON", convert(model, "FromJSON", await error.response.json())) };
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await send(JSON.parse(line)).catch((error) => ({ failure: String(error) }))));
}
