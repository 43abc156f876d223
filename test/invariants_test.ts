// Checks that the invariants cited in source comments are defined in docs/internals/invariants.md.

import { assert, assertEquals } from "@std/assert";

const ROOT = new URL("../", import.meta.url);
const PAGE = "docs/internals/invariants.md";
const FOLDERS = ["src", "checker", "chaos", "scripts", "test"];

function* sourceFiles(folder) {
  for (const entry of Deno.readDirSync(new URL(folder, ROOT))) {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory && entry.name !== "node_modules") yield* sourceFiles(path);
    else if (/\.(tsx?|mjs)$/.test(entry.name)) yield path;
  }
}

function read(path) {
  return Deno.readTextFileSync(new URL(path, ROOT));
}

/** Returns the cited names. A citation may wrap across comment lines, and may follow other text. */
function parseCitations(source) {
  const comments = source.match(/\/\/.*(?:\n[ \t]*\/\/.*)*|\/\*\*[^]*?\*\//g) ?? [];
  const unwrapped = comments.map((text) => text.replaceAll(/\n[ \t]*(?:\/\/|\*)?/g, " ")).join(
    "\n",
  );
  return [...unwrapped.matchAll(/\((?:[^()\n]*[;,]\s+)?invariants?:([^()\n]*)\)/g)]
    .flatMap(([, names]) => names.split(",").map((name) => name.trim()));
}

const defined = [...read(PAGE).matchAll(/^### (.*)$/gm)].map(([, name]) => name);

Deno.test("every cited invariant is a heading of the invariants page", () => {
  const undefinedNames = [];
  let count = 0;
  for (const path of FOLDERS.flatMap((folder) => [...sourceFiles(folder)])) {
    if (new URL(path, ROOT).href === import.meta.url) continue;
    for (const name of parseCitations(read(path))) {
      count++;
      if (!defined.includes(name)) undefinedNames.push(`${path}: ${name}`);
    }
  }
  assert(count > 50, `found only ${count} citations`);
  assertEquals(undefinedNames, []);
});

Deno.test("invariant names are unique and equal to their anchors", () => {
  assertEquals(defined.filter((name, i) => defined.indexOf(name) !== i), []);
  assertEquals(defined.filter((name) => !/^[a-z0-9]+(-[a-z0-9]+)*$/.test(name)), []);
});

Deno.test("citations are found in lists and across comment lines", () => {
  assertEquals(parseCitations("// Aborts (invariant: ticket-order)."), ["ticket-order"]);
  assertEquals(parseCitations("// Aborts (invariant:\n  //   ticket-order)."), ["ticket-order"]);
  assertEquals(parseCitations("/**\n * X (invariants: a-b,\n * c) (invariant: d).\n */"), [
    "a-b",
    "c",
    "d",
  ]);
  assertEquals(parseCitations("// Aborts (see above; invariant: a)."), ["a"]);
  assertEquals(parseCitations("// They maintain two invariants: a and b (see above)."), []);
  assertEquals(parseCitations("function fail(invariant: string) {}"), []);
});
