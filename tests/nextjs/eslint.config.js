import js from "@eslint/js";
import hooks from "eslint-plugin-react-hooks";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  { ignores: [".next", "app/notes.ts", "next-env.d.ts"] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  hooks.configs["recommended-latest"],
  { files: ["*.test.js"], languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser } } },
];
