// Identifies the code of a user's module for a report: its own files by their hashes, and the
// libraries that they import by their versions. `deno info` resolves the imports as the host does.

import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { relative, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { findImportedCode, readImportGraph } from "../../base/import_graph.ts";
import { userFolder } from "../../systems/program/command.ts";

export interface SourceFile {
  /** The path from the folder in which the command ran. */
  readonly file: string;
  readonly sha256: string;
  /** The file's text, with `--include-source`. */
  readonly source?: string;
}

export interface Provenance {
  /** The module, followed by the user's files that it imports. */
  readonly files: readonly SourceFile[];
  /** The version of each library that those files import, by its name. */
  readonly libraries: Readonly<Record<string, string>>;
}

const INSTALLED = /^(file:.*\/node_modules\/(?:@[^/]+\/)?[^/]+)\//;
const DOWNLOADED = /^(?:npm:\/?|https:\/\/jsr\.io\/)((?:@[^/]+\/)?[^/@]+)[@/](\d[^/_]*)/;

function findLibrary(url: string): [name: string, version: string] | undefined {
  const [, name, version] = DOWNLOADED.exec(url) ?? [];
  if (name !== undefined) return [name, version!];
  const [, folder] = INSTALLED.exec(url) ?? [];
  if (folder === undefined || !existsSync(new URL(`${folder}/package.json`))) return undefined;
  const manifest = JSON.parse(readFileSync(new URL(`${folder}/package.json`), "utf8"));
  return [manifest.name, manifest.version];
}

function describeFile(url: string, from: string, includesSource: boolean): SourceFile {
  const bytes = readFileSync(new URL(url));
  return {
    file: relative(from, fileURLToPath(url)),
    sha256: createHash("sha256").update(bytes).digest("hex"),
    // A JSON file is configuration, which may hold secrets.
    ...includesSource && !url.endsWith(".json") && { source: bytes.toString("utf8") },
  };
}

export async function traceModule(
  path: string,
  includesSource = false,
  from: string = userFolder(),
): Promise<Provenance> {
  const root = resolve(from, path);
  const graph = await readImportGraph(root);
  const imports = new Map(
    graph.modules.map(({ specifier, dependencies = [] }) => [specifier, dependencies]),
  );
  const own = new Set([pathToFileURL(root).href]);
  const libraries: Record<string, string> = {};
  for (const url of own) {
    for (const dependency of imports.get(url) ?? []) {
      const target = findImportedCode(graph, dependency);
      if (target === undefined) continue;
      const library = findLibrary(target);
      if (library !== undefined) libraries[library[0]] = library[1];
      else if (target.startsWith("file:")) own.add(target);
    }
  }
  // A dynamic import may name a file that does not exist.
  const files = [...own].filter((url) => existsSync(new URL(url)));
  return { files: files.map((url) => describeFile(url, from, includesSource)), libraries };
}
