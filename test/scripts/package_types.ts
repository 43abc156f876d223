// Writes TypeScript projects that consume the installed packages: the manual's SDK examples, and
// wrong calls that must not compile.

import { buildSdkProgram } from "../docs/sdk_program.ts";
import { SDK_PAGES, TESTED_PAGES } from "../docs/tested_pages.ts";
import { codeBlocks } from "../support/pages.ts";

const SDK_SOURCE = "./src/client/mod.ts";

/** Each of these compiles if a type of the package has decayed to `any`. */
const WRONG_CALLS = [
  'kv.set("a", 1, "EX", 60)',
  'kv.set("a", 1, 60_000)',
  'kv.set("a", 1, { ttl: 60 })',
  'kv.delete("a", "b")',
  'kv.lock("a", () => {})',
  "kv.get(1)",
  'kv.get("a", { consistency: "eventual" })',
  'kv.get("a", { signal: 1 })',
  '(await kv.get<number>("a")).value.toFixed()',
  '(await kv.set("a", 1, { ifRevision: 1 })).created',
  'kv.txn({ then: [{ op: "set", key: "a" }] })',
  'kv.txn({ then: [{ op: "put", key: 1, value: "v" }] })',
  'kv.txn({ if: [{ key: "a", revision: "1" }] })',
  "(await kv.txn({})).results[0].nothing",
  'kv.batch([{ op: "set", key: "a" }])',
  'kv.transact((tx) => tx.guard("a"))',
  'kv.queue<number>("q").send("text")',
  '(await kv.rateLimit("a", { limit: 1, windowMs: 1 })).nothing',
  "(await kv.admin.view()).members[0].nothing",
];

export const TYPED_CALLS = `
import { connect, type EntryMaybe } from "${SDK_SOURCE}";
const kv = await connect("http://127.0.0.1:1");
const entry: EntryMaybe<number> = await kv.get<number>("n");
const result = await kv.set("n", (entry.value ?? 0) + 1, { ifRevision: entry.revision });
if (!result.ok) result.revision.toFixed();
for await (const event of kv.watch<number>({ prefix: "n" })) {
  if (event.type === "put") event.value.toFixed();
}
${WRONG_CALLS.map((call) => `// @ts-expect-error\n${call};`).join("\n")}
`;

/**
 * Returns a program that passes `undefined` for every option in the SDK's `declarations`. It fails
 * only with `exactOptionalPropertyTypes`.
 */
export function buildUndefinedOptions(declarations: string): string {
  const names = declarations.match(/(?<=^export (?:interface|type) )\w+Options\b/gm)
    .concat("ListSelector", "TxnDocument", "Hooks");
  return `
import type * as sdk from "pontoon-client";
import type { LocalOptions } from "pontoon/local";
type Unset<T> = { [Name in keyof T]-?: {} extends Pick<T, Name> ? [undefined] : [T[Name]] };
type Given<T> = { [Name in keyof Unset<T>]: Unset<T>[Name] extends [infer Value] ? Value : never };
${
  [...names.map((name) => `sdk.${name}`), "LocalOptions"]
    .map((type) => `(given: Given<${type}>): ${type} => given;`).join("\n")
}
declare const kv: sdk.Kv, lease: sdk.KeyLease | undefined, ttl: number | undefined;
kv.txn({ then: [{ op: "put", key: "a", value: "", lease, ttl, contentType: undefined }] });
kv.batch([{ op: "put", key: "a", value: "", lease, ttlMs: ttl }]);
kv.admin.setReplicationFactor(3, { force: undefined });
(await kv.set("a", 1, { ttlMs: ttl })).created;
`;
}

export const TYPED_LOCAL = `
import { type LocalKv, openLocal, type Transaction } from "pontoon";
import * as local from "pontoon/local";
import { check, register } from "pontoon/checker";
import * as knossos from "knossos-ts";
import type { Workload } from "pontoon/workload";
const kv: LocalKv = await openLocal({ partitions: 1, timeoutMs: 1000 });
await kv.set(kv.url, kv.dir);
const lease = await kv.lease("{a}");
const stock: number | undefined = await kv.transact((tx: Transaction) => {
  tx.guard(lease);
  return tx.get<number>("stock");
}, { idempotencyKey: "done" });
// @ts-expect-error: the option is misspelled.
await local.openLocal({ directory: "data" });
// @ts-expect-error: a verdict is no number.
check([], register()).verdict.toFixed();
// @ts-expect-error: a model is no string.
knossos.check([], "register");
// @ts-expect-error: a workload has operations.
const workload: Workload<{ f: "read" }> = {};
`;

/** Returns the manual's SDK programs by name. */
function listExamples(): [string, string][] {
  const whole = [...TESTED_PAGES, "docs/how-to/embed.md"].flatMap((page) =>
    codeBlocks(page)
      .filter(({ language, source }) => language === "ts" && /\b(connect|openLocal)\(/.test(source))
      .map(({ source }, index) => [`${page}-${index}`, source])
  );
  return [...whole, ...SDK_PAGES.map((page) => [page, buildSdkProgram(page).source])];
}

/** Makes a program import the package `name`, and removes top-level `await` for CommonJS. */
export function adaptProgram(source: string, name: string): string {
  const imports = /^import [^;]*;$/gm;
  const head = source.match(imports).join("\n").replace(SDK_SOURCE, name);
  // A tutorial's program reads its arguments from Deno, whose types these projects lack.
  const runtime = source.includes("Deno.args") ? "declare const Deno: { args: string[] };" : "";
  return `${head}${runtime}\nexport async function main() {${source.replaceAll(imports, "")}\n}\n`;
}

const ON_NODE = { lib: ["esnext"], types: ["node"] };

/** The ways to consume a package. With `node16`, CommonJS cannot import the types of an ES module. */
export const PROJECTS = {
  ESM: { extension: "mts", module: "nodenext", ...ON_NODE },
  CommonJS: { extension: "cts", module: "node16", ...ON_NODE },
  bundler: {
    extension: "ts",
    module: "esnext",
    moduleResolution: "bundler",
    lib: ["esnext", "dom"],
    types: [],
  },
};

/** Writes a strict project without `skipLibCheck` to the new directory `dir`. */
export function writeProject(dir: string, { extension, ...options }, programs = listPrograms()) {
  Deno.mkdirSync(dir);
  const compilerOptions = { strict: true, noEmit: true, target: "es2022", ...options };
  Deno.writeTextFileSync(`${dir}/tsconfig.json`, JSON.stringify({ compilerOptions }));
  for (const [name, source] of programs) {
    Deno.writeTextFileSync(`${dir}/${name.replaceAll(/\W/g, "_")}.${extension}`, source);
  }
}

function listPrograms(): [string, string][] {
  return [...listExamples(), ["calls", TYPED_CALLS], ["local", TYPED_LOCAL]].flatMap((
    [page, source],
  ) =>
    ["pontoon", "pontoon-client"].map((name) => [`${name}-${page}`, adaptProgram(source, name)])
  );
}
