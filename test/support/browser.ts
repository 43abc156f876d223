// Shares one Chromium instance between the tests of a process, because starting it takes as long as
// most tests.

import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";
import { findProgram } from "../../scripts/support/find_program.ts";
import { lacks } from "./needs.ts";

/** Options for browser tests. The sanitizers are off because Playwright closes its pipes late. */
export const browserTest = {
  ignore: lacks("chromium"),
  sanitizeOps: false,
  sanitizeResources: false,
};

let started: Promise<Browser> | undefined;

Deno.test.afterAll(async () => await (await started)?.close());

/** Runs `use` with a page in an isolated browser context, and closes the context afterwards. */
export async function withWindow(
  options: BrowserContextOptions,
  use: (page: Page) => Promise<void>,
): Promise<void> {
  started ??= chromium.launch({
    executablePath: Deno.env.get("PONTOON_CHROMIUM") ?? findProgram("chromium")!,
    args: ["--no-sandbox"],
  });
  const context = await (await started).newContext(options);
  try {
    await use(await context.newPage());
  } finally {
    await context.close();
  }
}
