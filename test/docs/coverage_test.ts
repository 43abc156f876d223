// Checks that every HTTP route and SDK method has an example that `e2e/examples_long_test.ts` runs.

import { assert, assertEquals } from "@std/assert";
import { Kv } from "../../src/client/mod.ts";
import { ROUTES } from "../../src/http/routes.ts";
import { codeBlocks } from "../support/pages.ts";
import { parseSteps } from "./page_steps.ts";
import { buildSdkProgram } from "./sdk_program.ts";
import { HTTP_PAGES, SDK_PAGES } from "./tested_pages.ts";

/** The routes with Protocol Buffers bodies, and the calls by which Deno's client reaches them. */
const DENO_KV_CALLS = {
  "POST /kv/{database}": "Deno.openKv(",
  "POST /kv/{database}/snapshot_read": "kv.get",
  "POST /kv/{database}/atomic_write": "kv.atomic(",
  "POST /kv/{database}/watch": "kv.watch(",
};
/** Earlier names of methods, which examples should not teach. */
const ALIASES = ["copy"];

/** Returns the route of a curl command, such as `PUT /key/{key}`. */
function findRoute(command) {
  const path = /127\.0\.0\.1:7001(\/[^?'\s]*)/.exec(command)?.[1];
  const hasBody = / (-d|--json|--data-binary) /.test(command);
  const method = / -X (\w+)/.exec(command)?.[1] ??
    (command.includes(" --head ") ? "HEAD" : hasBody ? "POST" : "GET");
  const route = ROUTES.find((route) => {
    const pattern = route.path.replace("{key}", ".+").replace(/\{\w+\}/, "[^/]+");
    return route.method === method && new RegExp(`^${pattern}$`).test(path);
  });
  return route && `${route.method} ${route.path}`;
}

Deno.test("every HTTP route has an example with its response", () => {
  const steps = HTTP_PAGES.flatMap((page) => parseSteps(codeBlocks(page)));
  const shown = steps.filter(({ output }) => output).map(({ command }) => findRoute(command));
  for (const [route, call] of Object.entries(DENO_KV_CALLS)) {
    if (steps.some(({ source }) => source?.includes(call))) shown.push(route);
  }
  const routes = ROUTES.map(({ method, path }) => `${method} ${path}`);
  assertEquals(routes.filter((route) => !shown.includes(route)), []);
});

Deno.test("every method of the SDK's client has an example", () => {
  const source = SDK_PAGES.map((page) => buildSdkProgram(page).source).join("\n");
  const methods = Object.getOwnPropertyNames(Kv.prototype)
    .filter((name) => name !== "constructor" && !ALIASES.includes(name));
  assert(methods.length > 20);
  const isShown = (name) => new RegExp(`\\b(kv|client)\\.${name}\\b`).test(source);
  assertEquals(methods.filter((name) => !isShown(name)), []);
});
