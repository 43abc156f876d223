// Limits the size of import cycles in each folder of `src/`, and forbids them in `chaos/` and
// `checker/`. Type imports count, because they couple modules for a reader as much as others do.

import { assertEquals } from "@std/assert";

const SOURCE = new URL("../src/", import.meta.url);
const RELATIVE_IMPORT = /^(?:import|export)\s(?:[^;]*?\sfrom\s+)?"(\.[^"]+)"/gm;

/**
 * Maximum number of files that take part in an import cycle, by folder. A folder that is not listed
 * must have no cycle. Lower a limit when you shrink a cycle.
 */
const CYCLIC_FILES_MAX: Record<string, number> = { client: 7, dashboard: 2, raft: 8 };

function* sourceFiles(folder: URL): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(folder)) {
    if (isDirectory) yield* sourceFiles(new URL(`${name}/`, folder));
    else if (/\.tsx?$/.test(name)) yield new URL(name, folder).href;
  }
}

function parseImports(file: string, source: string): string[] {
  return [...source.matchAll(RELATIVE_IMPORT)].map((match) => new URL(match[1], file).href);
}

/** Returns the files that import themselves, directly or through other files. */
function findCyclicFiles(imports: ReadonlyMap<string, readonly string[]>): string[] {
  return [...imports.keys()].filter((file) => {
    const reached = new Set(imports.get(file));
    for (const other of reached) imports.get(other)?.forEach((next) => reached.add(next));
    return reached.has(file);
  });
}

function findCyclesIn(folder: URL): string[] {
  return findCyclicFiles(
    new Map(
      [...sourceFiles(folder)]
        .map((file) => [file, parseImports(file, Deno.readTextFileSync(new URL(file)))]),
    ),
  );
}

Deno.test("the chaos runner has no import cycle", () => {
  assertEquals(findCyclesIn(new URL("../chaos/", import.meta.url)), []);
});

Deno.test("the checker has no import cycle", () => {
  assertEquals(findCyclesIn(new URL("../checker/", import.meta.url)), []);
});

Deno.test("the import cycles of each source folder stay within their limit", () => {
  const exceeded: Record<string, string[]> = {};
  for (const { name, isDirectory } of Deno.readDirSync(SOURCE)) {
    if (!isDirectory) continue;
    const cyclic = findCyclesIn(new URL(`${name}/`, SOURCE));
    if (cyclic.length > (CYCLIC_FILES_MAX[name] ?? 0)) {
      exceeded[name] = cyclic.map((file) => file.slice(SOURCE.href.length));
    }
  }
  assertEquals(exceeded, {});
});

Deno.test("cycles through type imports, re-exports and side-effect imports are detected", () => {
  const sources = {
    "file:///a.ts": 'import type {\n  B,\n} from "./sub/b.ts";',
    "file:///sub/b.ts": 'export type * from "../c.ts";',
    "file:///c.ts": 'import "./a.ts";',
    "file:///d.ts": 'import { A } from "./a.ts";',
  };
  const imports = new Map(
    Object.entries(sources).map(([file, source]) => [file, parseImports(file, source)]),
  );
  assertEquals(findCyclicFiles(imports), ["file:///a.ts", "file:///sub/b.ts", "file:///c.ts"]);
});
