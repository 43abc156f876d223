// Reads the product's source files.

import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

function* listSources(folder: string): Generator<string> {
  for (const { name, isDirectory } of Deno.readDirSync(ROOT + folder)) {
    if (isDirectory) yield* listSources(`${folder}/${name}`);
    else if (/(?<!\.generated)\.ts$/.test(name)) yield `${folder}/${name}`;
  }
}

/** Returns the text of each file in `src/`, by its path below the repository's root. */
export function readSources(): Map<string, string> {
  const paths = [...listSources("src")].sort();
  return new Map(paths.map((path) => [path, Deno.readTextFileSync(ROOT + path)]));
}
