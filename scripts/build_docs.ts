// `deno task build:docs`: regenerates the sections of `docs/reference` that come from tables and
// help texts in the source. A test checks that the committed pages are current.

import { GENERATED_PAGES, pageUrl, renderPage } from "./docs/pages.ts";

for (const page of GENERATED_PAGES) Deno.writeTextFileSync(pageUrl(page), await renderPage(page));

const { code } = await new Deno.Command(Deno.execPath(), {
  args: ["fmt", "--quiet", ...GENERATED_PAGES],
  cwd: pageUrl("."),
}).spawn().status;
Deno.exit(code);
