// `--import-map` replaces the imports of `deno.json`, so the simulator's map must repeat them.

import { assertEquals } from "@std/assert";
import config from "../../deno.json" with { type: "json" };
import map from "./import_map.json" with { type: "json" };

Deno.test("the simulator's import map resolves packages like deno.json", () => {
  const packages: Record<string, string> = config.imports;
  for (const [name, target] of Object.entries(map.imports)) {
    if (!target.startsWith("npm:")) continue;
    const expected = name.endsWith("/")
      ? `npm:/${packages[name.slice(0, -1)].slice("npm:".length)}/`
      : packages[name];
    assertEquals(target, expected, name);
  }
});
