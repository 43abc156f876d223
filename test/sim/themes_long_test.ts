// Runs fresh seeds of every theme, for the long suite. `deno task sim` runs campaigns.

import { runThemes, SMOKE_THEMES } from "./theme_seeds.ts";
import { ALL_THEMES } from "./themes.ts";

Deno.test("random seeds of every theme violate no invariant", async (t) => {
  await runThemes(t, ALL_THEMES.filter((theme) => !SMOKE_THEMES.includes(theme)));
  for (const offset of [1, 2]) {
    await runThemes(t, ["general", "api-model", "sustained-load"], offset);
  }
});
