import js from "@eslint/js";
import hooks from "eslint-plugin-react-hooks";
import globals from "globals";
// It needs the compiler API of TypeScript 6, so `package.json` installs that as `typescript`. `tsc` is from `@typescript/native`.
import typescript from "typescript-eslint";

export default [
  { ignores: ["dist", "target", "page/chat.ts"] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  hooks.configs.flat["recommended-latest"],
  { files: ["test/**"], languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser } } },
];
