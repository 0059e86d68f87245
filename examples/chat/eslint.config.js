import js from "@eslint/js";
import hooks from "eslint-plugin-react-hooks";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  { ignores: ["dist", "target", "page/chat.ts"] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  hooks.configs["recommended-latest"],
  { files: ["test/**"], languageOptions: { globals: { ...globals.nodeBuiltin, ...globals.browser } } },
];
