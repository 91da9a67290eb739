// `cargo xtask test --only lint` runs ESLint with its recommended rules.

import { createRequire } from "node:module";

const require = createRequire(new URL("target/tools/eslint/", import.meta.url));
const js = require("@eslint/js");
const globals = require("globals");

// The page's modules that are older than this check. Do not add to the list.
const unchecked = [
  "address", "api", "banners", "changes", "chart", "cluster", "common", "counts", "events",
  "fleet", "hosts", "layout", "main", "map", "monitor", "navigation", "overview", "paint",
  "pings", "refresh", "services", "states", "table", "target", "text", "timeline",
];

export default [
  { ignores: ["**/target/", ...unchecked.map((name) => `crates/monitor/web/src/page/${name}.js`)] },
  js.configs.recommended,
  { languageOptions: { globals: { ...globals.browser } } },
];
