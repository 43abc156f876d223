// Runs the test run's seed for the short suite, under a theme in which every seed is short.

import { runThemes } from "./themes/theme_seeds.ts";

Deno.test("a random seed violates no invariant", (t) => runThemes(t, ["sustained-load"]));
