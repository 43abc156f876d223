// Checks that the identifiers, flags and source paths that the pages put in backticks exist.

import { assert, assertEquals } from "@std/assert";
import { readdirSync } from "node:fs";

const ROOT = new URL("../../", import.meta.url);
const FOLDERS = ["src", "checker", "chaos", "scripts", "test", "docs", ".ci"];
const OWN_PATH = "test/docs/names_test.ts";
/** Names that are rightly absent from the source. */
const OTHER_NAMES = new Set([
  // Other software's names, and Redis features that Pontoon lacks.
  ...["removeOnComplete", "TMPDIR", "obliterate", "BUSY", "SWAPDB", "ForceSingleClient"],
  ...["MIGRATE", "REPLICAOF", "HEXPIRE", "IFDEQ", "maxLen", "retryJobs", "UNKNOWN_CLIENT"],
  "HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build()",
  // Placeholders and prefixes.
  ...["./MODULE.ts", "mydb", "test/fuzz/corpus/SURFACE-description.bin"],
  ...["pontoon_cold_", "pontoon_value_", "HASH.copy", "HASH.copy.new"],
  // Magic numbers, which the source spells in bytes.
  ...["PNTN", "PONTSNAP", "PONTOWAL", "PWF"],
]);

const read = (path) => Deno.readTextFileSync(new URL(path, ROOT));
const paths = FOLDERS.flatMap((folder) =>
  readdirSync(new URL(folder, ROOT), { recursive: true })
    .map((name) => `${folder}/${name.replaceAll("\\", "/")}`)
).filter((path) => !path.includes("node_modules")).concat("README.md", "deno.json", "package.json");

/** The sources without comment lines, because a comment can be as outdated as a page. */
const sources = paths
  .filter((path) => /\.(tsx?|mjs|py|ya?ml|service|env)$|^(deno|package)\.json$/.test(path))
  .filter((path) => path !== OWN_PATH && !path.includes(".generated."))
  .map((path) => read(path).replaceAll(/^[ \t]*(\/\/|\/?\*[* /]).*$/gm, ""));
const code = sources.join("\n");
/** The source builds metric names from parts, so they are taken from their generated pages. */
const metrics = (read("docs/reference/metrics.md") + read("docs/internals/metrics.md")).match(
  /(?<=^\| `)pontoon_\w+/gm,
);
const words = new Set([...code.match(/[\w$]+/g), ...metrics]);

/** Returns the top-level declarations of `type`, such as a class with its body. */
function findDeclarations(type) {
  const start = `^(?:export )?(?:abstract )?(?:class|interface|enum|const|type) ${type}\\b`;
  return code.match(new RegExp(`${start}(?:.*;$|[^]*?^\\})`, "gm")) ?? [];
}

function hasMember(type, member) {
  return findDeclarations(type).some((declaration) => {
    const parents = /\bextends ([^{]*)/.exec(declaration)?.[1].match(/\b[A-Z]\w+/g) ?? [];
    return new RegExp(`^ +(?:[a-z]+ )*\\*?${member}\\??[(<:, ]`, "m").test(declaration) ||
      parents.some((parent) => parent !== type && hasMember(parent, member));
  });
}

/** Returns whether a code span exists. Spans that are not names, such as commands, always do. */
function exists(span) {
  if (/^--[a-z][a-z-]*$/.test(span)) {
    return code.includes(span) || code.includes(`"${span.slice(2)}"`) || words.has(span.slice(2));
  }
  if (/^[\w./-]+\.(tsx?|md)$|^(src|checker|chaos|scripts|test|docs)\/[\w./-]*$/.test(span)) {
    const name = `/${span.replace(/\/$/, "")}`;
    return paths.some((path) => `/${path}`.endsWith(name)) || FOLDERS.includes(name.slice(1));
  }
  const parts = /^([A-Za-z_]\w*(?:\.[A-Za-z_]\w*)*)(?:\(.*\))?$/.exec(span)?.[1].split(".");
  if (parts === undefined) return true;
  const [type, member] = parts;
  if (member && /^[A-Z]/.test(type) && !(type in globalThis) && findDeclarations(type).length > 0) {
    return hasMember(type, member);
  }
  return parts.every((part) => words.has(part));
}

Deno.test("a missing type, member, flag or file is detected", () => {
  const present = ["Kv", "Kv.transact", "kv.tryLock()", "--tiering", "src/http/", "wal.md"];
  assertEquals(present.filter((span) => !exists(span)), []);
  const missing = ["NoSuchType", "Kv.commit", "kv.noSuchCall()", "--no-such-flag", "src/none.ts"];
  assertEquals(missing.filter(exists), []);
});

Deno.test("every name in backticks exists", () => {
  const missing = [];
  let count = 0;
  for (const page of paths.filter((path) => path.endsWith(".md"))) {
    const text = read(page);
    const prose = text.replaceAll(/^( *)```[^]*?^\1```$|<!-- generated:[^]*?\/generated -->/gm, "");
    for (const [, span] of prose.matchAll(/`([^`]+)`/g)) {
      count++;
      if (OTHER_NAMES.has(span) || text.includes(`title="${span}"`) || exists(span)) continue;
      missing.push(`${page}: ${span}`);
    }
  }
  assert(count > 1000, `found only ${count} names`);
  assertEquals([...new Set(missing)], [], "correct the page, or add the name to OTHER_NAMES");
});
