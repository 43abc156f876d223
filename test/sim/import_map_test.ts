// `--import-map` replaces the project's imports, so the simulator's map must repeat them.

import { assertEquals } from "@std/assert";
import config from "../../src/import_map.json" with { type: "json" };
import map from "./import_map.json" with { type: "json" };

Deno.test("the simulator's import map resolves packages like the project's", () => {
  const packages: Record<string, string> = config.imports;
  for (const [name, target] of Object.entries(map.imports)) {
    if (!target.startsWith("npm:")) continue;
    assertEquals(target, packages[name], name);
  }
});
