// Runs fresh seeds of every theme, for the long suite. `deno task sim` runs campaigns.

import { runThemes, SMOKE_THEMES } from "./theme_seeds.ts";
import { ALL_THEMES, measureShare } from "./table.ts";

Deno.test("random seeds of every theme violate no invariant", async (t) => {
  const mixed = ALL_THEMES.filter((theme) => measureShare(theme) > 0);
  await runThemes(t, mixed.filter((theme) => !SMOKE_THEMES.includes(theme)));
  for (const offset of [1, 2]) {
    await runThemes(t, ["general", "api-model", "sustained-load"], offset);
  }
});
