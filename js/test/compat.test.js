// The package keeps the API of its releases, which `tests/compat/js/record` has recorded.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import * as nacp from "nacp";
import ts from "typescript";

import { pair } from "./apps.js";
import { parse, programUsing, publicMembers } from "./declarations.js";

const RELEASES = ["0.2.1", "0.2.2", "0.2.4", "0.2.5"];
/** Its exports, members and typed programs include those of the others. Its signatures differ. */
const LATEST = RELEASES.at(-1);

/** A restriction that a released program asserts, and that no longer holds: a job takes a `signal`. */
const LIFTED = "// @ts-expect-error A job is ended with `abort`.\n";

/** With forward slashes, as the compiler passes them to its host. */
const path = (relative) => fileURLToPath(new URL(relative, import.meta.url)).replaceAll("\\", "/");
const recorded = (release, name) => readFileSync(path(`../../tests/compat/js/${release}/${name}`), "utf8");

/**
 * Compiles the files of `tsconfig.json`, and modules as if they were in this folder, where `nacp` names the current package. Returns
 * each error with its line.
 */
function compile(modules) {
  const sources = new Map(Object.entries(modules).map(([name, text]) => [path(name), text]));
  const { config } = ts.readConfigFile(path("../tsconfig.json"), ts.sys.readFile);
  const { options } = ts.convertCompilerOptionsFromJson({ ...config.compilerOptions, skipDefaultLibCheck: true }, path(".."));
  const host = ts.createCompilerHost(options);
  host.readFile = (file) => sources.get(file) ?? ts.sys.readFile(file);
  host.jsDocParsingMode = ts.JSDocParsingMode.ParseForTypeErrors;
  const roots = [...sources.keys(), ...config.files.map((name) => path(`../${name}`))];
  return ts.getPreEmitDiagnostics(ts.createProgram(roots, options, host)).map(({ file, start, messageText }) => {
    const line = file?.text.split("\n")[file.getLineAndCharacterOfPosition(start).line];
    return `${line}\n${ts.flattenDiagnosticMessageText(messageText, "\n")}`;
  });
}

/** Runs a job whose handler fails to read, because its caller has no input. */
async function streamInstances(worker, link) {
  const objects = {};
  async function read(_, context) {
    objects.StreamContext = context;
    objects.StreamError = await context.input.next().catch((error) => error);
  }
  worker.stream("read", read, { takesInput: true });
  objects.StreamJob = link.stream("read");
  await assert.rejects(objects.StreamJob.response());
  assert.ok(objects.StreamError instanceof nacp.StreamError);
  return objects;
}

/** Returns an instance of each declared class, and the context of a handler. */
async function instances() {
  let context;
  const { link, worker } = await pair({ jobs: { work: (_, given) => void (context = given) } });
  const job = link.run("work");
  await job.response();
  return {
    NApp: new nacp.NApp(),
    Link: link,
    Job: job,
    Subscription: await link.subscribe("clock:*"),
    RequestError: await link.request("missing").catch((error) => error),
    Tagged: new nacp.Tagged(1000, 0),
    Context: context,
    ...(await streamInstances(worker, link)),
  };
}

test(`the classes that ${LATEST} exports are exported`, () => {
  for (const name of recorded(LATEST, "exports.txt").trim().split("\n")) assert.equal(typeof nacp[name], "function", name);
});

test("each entry declares exactly the values that it exports", async () => {
  for (const entry of ["nacp", "client"]) {
    const declared = parse(readFileSync(path(`../${entry}.d.ts`), "utf8")).flatMap((statement) => {
      if (ts.isExportDeclaration(statement)) return statement.isTypeOnly ? [] : statement.exportClause.elements.map(({ name }) => name.text);
      return ts.isClassDeclaration(statement) || ts.isFunctionDeclaration(statement) ? [statement.name.text] : [];
    });
    assert.deepEqual(declared.sort(), Object.keys(await import(`../${entry}.js`)), entry);
  }
});

test(`objects have the methods and required properties that ${LATEST} declares`, async () => {
  const declarations = parse(recorded(LATEST, "nacp.d.ts"));
  const objects = await instances();
  for (const declaration of declarations.filter((each) => ts.isClassDeclaration(each) || each.name.text in objects)) {
    const object = objects[declaration.name.text];
    for (const member of publicMembers(declaration).filter(({ name, questionToken }) => name && !questionToken)) {
      const key = member.name.text ?? Symbol[member.name.expression.name.text];
      const isPresent = member.parameters ? typeof object[key] === "function" : object[key] !== undefined;
      assert.ok(isPresent, `${declaration.name.text}.${String(key)}`);
    }
  }
});

test("the declarations accept every released signature and typed program, the current programs and the README's", () => {
  const signatures = RELEASES.map((release) => [`released-${release}.ts`, programUsing(parse(recorded(release, "nacp.d.ts")))]);
  const programs = ["types.ts", "typed-api.ts"].map((name) => [`released-${name}`, recorded(LATEST, name).replace(LIFTED, "")]);
  const readme = Array.from(readFileSync(path("../README.md"), "utf8").matchAll(/```ts\n(.*?)```/gs), ([, text], n) => [`readme-${n}.ts`, text]);
  assert.deepEqual(compile(Object.fromEntries([...signatures, ...programs, ...readme])), []);
});
