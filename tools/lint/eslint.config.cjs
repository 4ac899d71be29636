// This file is CommonJS because require() searches NODE_PATH, which names the installed tools.
const js = require("@eslint/js");
const globals = require("globals");

const browser = ["internal/console/web/files/**"];

module.exports = [
  js.configs.recommended,
  { rules: { eqeqeq: ["error", "smart"], "no-var": "error", "prefer-const": "error" } },
  { files: browser, languageOptions: { globals: globals.browser } },
  { ignores: browser, languageOptions: { globals: globals.node } },
];
