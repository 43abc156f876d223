// Runs a fresh seed of one theme, for the short suite. `themes_long_test.ts` runs the others.

import { runThemes, SMOKE_THEMES } from "./themes/theme_seeds.ts";

Deno.test("a random seed violates no invariant", (t) => runThemes(t, SMOKE_THEMES));
