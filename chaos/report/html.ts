// HTML helpers shared by the report pages: a template that escapes, icons and the page skeleton.

import { html, raw } from "hono/html";
import type { HtmlEscapedString } from "hono/utils/html";
import { STYLE } from "./style.ts";

/** HTML, SVG or XML, as opposed to text. */
export type Markup = HtmlEscapedString;

/** A value in a template. Text is escaped, and false and undefined leave no trace. */
export type Content = Markup | string | number | false | undefined | readonly Content[];

/**
 * Hono's template, for values that are not promises. Under its own name, `deno fmt` would add white
 * space to the pages.
 */
export const markup = html as (strings: TemplateStringsArray, ...values: Content[]) => Markup;

export { raw };

/** Returns a script element with `value` as JSON. It escapes "<", which could close the element. */
export function embedJson(id: string, value: unknown): Markup {
  const json = raw(JSON.stringify(value).replaceAll("<", "\\u003c"));
  return markup`<script type="application/json" id="${id}">${json}</script>`;
}

/** The logo, a pontoon bridge, as inline SVG. */
const LOGO =
  markup`<svg width="26" height="18" viewBox="0 0 26 18" fill="none" stroke="currentColor"
stroke-width="1.7" stroke-linecap="round" aria-hidden="true"><path d="M1.5 6.5h23M4 6.5v3.2a3 3 0 0 0 6 0V6.5M16
6.5v3.2a3 3 0 0 0 6 0V6.5"/><path d="M1 15.5c2 0 2-1.2 4-1.2s2 1.2 4 1.2 2-1.2 4-1.2 2 1.2 4 1.2 2-1.2 4-1.2 2 1.2
4 1.2" opacity=".45"/></svg>`;

/** Renders the first line of a page, with `right` at its end. */
export function renderMasthead(right?: Content): Markup {
  return markup`<div class="over">${LOGO}<span>Pontoon chaos runner</span><span class="right">${right}</span></div>`;
}

const SIGNS: Readonly<Record<string, string>> = {
  held: "M3.2 8.4l3 3 6.2-6.6",
  violation: "M4 4l8 8M12 4l-8 8",
  unknown: "M8 3.6v5.2M8 12v.2",
  accepted: "M3.5 8h9",
};

/** Returns an icon for a verdict, so that colour is not the only indicator. */
export function sign(tone: string): Markup {
  const path = SIGNS[tone] ?? SIGNS.unknown;
  return markup`<svg width="16" height="16" viewBox="0 0 16 16" fill="none" stroke="currentColor" stroke-width="2.2"
stroke-linecap="round" stroke-linejoin="round" aria-hidden="true"><path d="${path}"/></svg>`;
}

/** Renders a word with the icon and the colour of `tone`. */
export function renderMark(tone: string, word: string): Markup {
  return markup`<span class="mark ${tone}">${sign(tone)}${word}</span>`;
}

/** Wraps `body` in a self-contained HTML page. */
export function htmlPage(title: string, body: Markup): string {
  return String(markup`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${title}</title>
<link rel="icon" href="data:,">
<style>${raw(STYLE)}</style>
</head>
<body>
<div class="wrap">
${body}
</div>
</body>
</html>
`);
}
