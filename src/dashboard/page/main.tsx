/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Browser entry point of the dashboard.

import { render } from "hono/jsx/dom";
import { App } from "./app.tsx";
import { Live } from "./live.ts";
import { guardNavigation } from "./unsaved_edit.ts";

guardNavigation();
const live = new Live();
render(<App live={live} />, document.getElementById("root")!);
live.restart();
