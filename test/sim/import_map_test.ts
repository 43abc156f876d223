// `--import-map` replaces the imports of `deno.json`, so the simulator's map must repeat them.

import { assert, assertEquals, assertStrictEquals } from "@std/assert";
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

Deno.test("scripts can import the simulator's modules by their paths in release 0.5.0", async () => {
  const inFolder = (path: string) => path.replace("./test/sim/", "./");
  const aliases = Object.entries(config.imports).filter(([path]) => inFolder(path) !== path);
  assert(aliases.length > 0);
  for (const [released, current] of aliases) {
    assertEquals(map.imports[inFolder(released)], inFolder(current));
    const load = (path: string) => import(new URL(inFolder(path), import.meta.url).href);
    assertStrictEquals(await load(released), await load(current));
  }
});
