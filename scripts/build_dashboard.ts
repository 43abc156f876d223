// `deno task build:dashboard`: bundles `src/dashboard/page` and its libraries into
// `src/dashboard/bundle.generated.ts`, which the nodes serve. Run it after every change to the page. A test
// checks that the bundle is current.

import { bundle, ROOT } from "./support/bundle.ts";

const ENTRY = "src/dashboard/page/main.tsx";
export const SCRIPT_PATH = "src/dashboard/bundle.generated.ts";

const HEAD =
  `// Made by \`deno task build:dashboard\` from src/dashboard/page, Hono's JSX (MIT) and uPlot (MIT).
// deno-fmt-ignore-file
// deno-lint-ignore-file
export const PAGE_SCRIPT: string = `;

/** Returns the expected contents of `src/dashboard/bundle.generated.ts`. Throws if bundling fails. */
export async function dashboardScript(): Promise<string> {
  const out = Deno.makeTempFileSync({ suffix: ".js" });
  try {
    await bundle(ENTRY, "--minify", "--platform", "browser", "--output", out);
    // An unescaped "</" could close the script element.
    const script = Deno.readTextFileSync(out).trim().replaceAll("</", "<\\/");
    return `${HEAD}${JSON.stringify(script)};\n`;
  } finally {
    Deno.removeSync(out);
  }
}

if (import.meta.main) {
  const text = await dashboardScript();
  Deno.writeTextFileSync(`${ROOT}${SCRIPT_PATH}`, text);
  console.log(`${SCRIPT_PATH}: ${Math.round(text.length / 1024)} KiB`);
}
