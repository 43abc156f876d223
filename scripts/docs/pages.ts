// Fills the generated sections of the reference pages. The text outside the markers is written by
// hand and left unchanged.

import { renderCli } from "./cli.ts";
import { renderErrors } from "./errors.ts";
import { renderHeadlineFigures } from "./headline_figures.ts";
import { renderMetrics } from "./metrics.ts";
import {
  renderEdgeFlags,
  renderLevels,
  renderNodeFlags,
  renderRedisCommands,
  renderRoutes,
} from "./tables.ts";

/** Renderers by page and section name. */
const SECTIONS: Record<string, Record<string, () => string | Promise<string>>> = {
  "../../README.md": { figures: renderHeadlineFigures },
  "../internals/feature-levels.md": { levels: renderLevels },
  "../internals/metrics.md": { metrics: () => renderMetrics("diagnostic") },
  "../internals/private-api.md": { routes: () => renderRoutes("private") },
  "cli.md": { cli: renderCli },
  "configuration.md": {
    "node-flags": renderNodeFlags,
    "edge-flags": renderEdgeFlags,
  },
  "errors.md": { errors: renderErrors },
  "http-api.md": { routes: () => renderRoutes("public") },
  "metrics.md": { metrics: () => renderMetrics("operational") },
  "redis-commands.md": { "redis-commands": renderRedisCommands },
};

/** Paths of the pages that have generated sections, relative to `docs/reference`. */
export const GENERATED_PAGES: readonly string[] = Object.keys(SECTIONS);

const END_MARKER = "<!-- /generated -->";

/** Returns the location of a reference page. */
export function pageUrl(page: string): URL {
  return new URL(`../../docs/reference/${page}`, import.meta.url);
}

/** Returns a page with current, unformatted sections. Throws if a section's markers are missing. */
export async function renderPage(page: string): Promise<string> {
  let text = Deno.readTextFileSync(pageUrl(page));
  for (const [name, render] of Object.entries(SECTIONS[page])) {
    const marker = `<!-- generated:${name} -->`;
    const start = text.indexOf(marker);
    const end = text.indexOf(END_MARKER, start);
    if (start < 0 || end < 0) {
      throw new Error(`Cannot generate ${page}: it needs ${marker} followed by ${END_MARKER}`);
    }
    text = `${text.slice(0, start)}${marker}\n\n${await render()}\n\n${text.slice(end)}`;
  }
  return text;
}
