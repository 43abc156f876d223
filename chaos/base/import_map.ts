// Lets a user's module keep two habits of bundlers that Deno lacks: `paths` in `tsconfig.json`, and
// JSON without an import attribute. Its host gets an import map for them. Other modules get none.

import { Buffer } from "node:buffer";
import { existsSync, readFileSync, rmSync } from "node:fs";
import {
  type Dependency,
  findImportedCode,
  readImportGraph,
  SLOPPY_IMPORTS,
} from "./import_graph.ts";

/** The path of the import map of each module that has been prepared, if it needs one. */
const importMaps = new Map<string, string | undefined>();

/** Returns the URL of a module that exports a JSON file, and each of its fields by name. */
function wrapJson(url: string): string {
  const text = readFileSync(new URL(url), "utf8").replace(/^\uFEFF/, "");
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new Error(`Cannot import ${url}: ${(cause as Error).message}`, { cause });
  }
  const names = Object.keys(Array.isArray(value) ? {} : Object(value))
    .filter((name) => name !== "default" && /^[A-Za-z_$][\w$]*$/.test(name));
  const source = [
    // The comment keeps two files with the same text apart.
    `// ${url}\nconst json = JSON.parse(${JSON.stringify(text)});\nexport default json;`,
    ...names.map((name, i) => `const field${i} = json.${name};\nexport { field${i} as ${name} };`),
  ];
  return `data:text/javascript;base64,${Buffer.from(source.join("\n")).toString("base64")}`;
}

function isPlainJson({ assertionType }: Dependency, url: string): boolean {
  return assertionType === undefined && /^file:.*\.json$/.test(url) && existsSync(new URL(url));
}

/** Returns an import map for the module `file`, or undefined if Deno can load it without one. */
async function buildImportMap(file: string): Promise<object | undefined> {
  const graph = await readImportGraph(file);
  const scopes: Record<string, Record<string, string>> = {};
  let isNeeded = false;
  for (const { specifier: parent, dependencies = [] } of graph.modules) {
    for (const dependency of dependencies) {
      const { specifier, code } = dependency;
      const url = findImportedCode(graph, dependency);
      if (url === undefined || !parent.startsWith("file:")) continue;
      const isJson = isPlainJson(dependency, url);
      const isName = !/^(\.{0,2}\/|\w+:)/.test(specifier);
      isNeeded ||= isJson || code!.specifier === undefined;
      // The map replaces that of a `deno.json`, so it must also have the names defined there.
      if (!isJson && (!isName || url.includes("/node_modules/"))) continue;
      (scopes[parent] ??= {})[isName ? specifier : url] = isJson ? wrapJson(url) : url;
    }
  }
  return isNeeded ? { scopes } : undefined;
}

/** Examines the imports of the module `file` once. It must be called before the module gets a host. */
export async function prepareImports(file: string): Promise<void> {
  if (importMaps.has(file) || !existsSync(file)) return;
  const map = await buildImportMap(file);
  if (map === undefined) return void importMaps.set(file, undefined);
  const path = Deno.makeTempFileSync({ prefix: "pontoon-imports-", suffix: ".json" });
  addEventListener("unload", () => rmSync(path, { force: true }));
  Deno.writeTextFileSync(path, JSON.stringify(map));
  importMaps.set(file, path);
}

/** Returns the flags that Deno needs to load the module `file`. */
export function listImportFlags(file: string): string[] {
  const path = importMaps.get(file);
  return [SLOPPY_IMPORTS, ...path === undefined ? [] : [`--import-map=${path}`]];
}
