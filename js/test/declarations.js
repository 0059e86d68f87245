// Turns a release's `nacp.d.ts` into a program that compiles only while the current declarations accept its users.
//
// Each member is used with its released signature, in which the names of types mean the current ones. Comparing the two files
// structurally would reject every addition, because callbacks receive the package's own types.

import * as ts from "typescript/ast";

import { parseFile } from "./typescript.js";

/** Interfaces that programs create instead of receiving. They may accept more, but must not require more. */
const INPUTS = /Options$|^(Timeout|Tls|Limits|JobQuery|JobFilter|JobSelector|BatchJob)$/;

const has = (node, flag) => (node.modifierFlags & flag) !== 0;
const texts = (nodes) => (nodes ?? []).map((node) => node.getText());
const angled = (parts) => (parts.length > 0 ? `<${parts.join(", ")}>` : "");
const typeArguments = (node) => angled((node.typeParameters ?? []).map(({ name }) => name.text));
const typeOf = (declaration) => declaration.name.text + typeArguments(declaration);
const bases = (declaration) => (declaration.heritageClauses ?? []).flatMap((clause) => texts(clause.types));

/** The type parameters of nested declarations, without their defaults. */
function generics(...scopes) {
  const parameters = scopes.flatMap((scope) => scope.typeParameters ?? []);
  return angled(parameters.map(({ name, constraint }) => name.text + (constraint ? ` extends ${constraint.getText()}` : "")));
}

const converts = (declaration, from, to) => `${generics(declaration)}(x: ${from}): ${to} { return x; }`;

function* forwards(owner, member) {
  const passed = (parameters) => parameters.map(({ name, dotDotDotToken }) => (dotDotDotToken ? "..." : "") + name.text).join(", ");
  const required = member.parameters.filter((parameter) => !parameter.questionToken);
  const head = `${generics(owner, member)}(${[`x: ${typeOf(owner)}`, ...texts(member.parameters)].join(", ")})`;
  for (const list of new Set([passed(member.parameters), passed(required)])) {
    if (ts.isConstructorDeclaration(member)) yield `${head}: ${typeOf(owner)} { return new ${typeOf(owner)}(${list}); }`;
    else yield `${head}: ${member.type.getText()} { return x${access(member)}${typeArguments(member)}(${list}); }`;
  }
}

const access = ({ name }) => (ts.isComputedPropertyName(name) ? name.getText() : `.${name.text}`);

function* usesProperty(owner, member) {
  const head = `${generics(owner)}(x: ${typeOf(owner)}`;
  const type = `(${member.type.getText()})${member.postfixToken ? " | undefined" : ""}`;
  if (!INPUTS.test(owner.name.text)) yield `${head}): ${type} { return x${access(member)}; }`;
  if (!has(member, ts.ModifierFlags.Readonly)) yield `${head}, value: ${type}) { x${access(member)} = value; }`;
}

function* uses(declaration) {
  const type = typeOf(declaration);
  if (ts.isTypeAliasDeclaration(declaration)) {
    const released = `(${declaration.type.getText()})`;
    yield converts(declaration, type, released);
    yield converts(declaration, released, type);
    return;
  }
  for (const base of bases(declaration)) yield converts(declaration, type, base);
  if (INPUTS.test(declaration.name.text)) {
    yield converts(declaration, [`{ ${texts(declaration.members).join(" ")} }`, ...bases(declaration)].join(" & "), type);
  }
  for (const member of publicMembers(declaration)) yield* member.parameters ? forwards(declaration, member) : usesProperty(declaration, member);
}

export const publicMembers = (declaration) => declaration.members.filter((member) => !has(member, ts.ModifierFlags.Private));

export const parse = (text) => parseFile("nacp.d.ts", text).statements;

/** Returns the source of a module that uses everything which these declarations export. */
export function programUsing(declarations) {
  const exported = declarations.filter((declaration) => has(declaration, ts.ModifierFlags.Export));
  return [
    // A declaration file also exports the helper types that it does not mark.
    `import { ${[...new Set(declarations.map(({ name }) => name.text))].join(", ")} } from "nacp";`,
    ...exported.flatMap((declaration) => [...uses(declaration)].map((use) => `void function ${use};`)),
  ].join("\n");
}
