// Checks that the reference pages match the tables and help texts in the source.

import { assertEquals } from "@std/assert";
import { GENERATED_PAGES, pageUrl, renderPage } from "../../scripts/docs/pages.ts";

/** Splits a page into words, ignoring the line wrapping and table padding of `deno fmt`. */
function words(text: string): string[] {
  return text.trim().split(/\s+/).map((word) => word.replace(/^-+$/, "-"));
}

for (const page of GENERATED_PAGES) {
  Deno.test(`docs/reference/${page} is current`, async () => {
    assertEquals(
      words(Deno.readTextFileSync(pageUrl(page))),
      words(await renderPage(page)),
      `docs/reference/${page} is out of date: run \`deno task build:docs\``,
    );
  });
}
