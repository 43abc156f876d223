// `deno task build:client`: builds the SDK as an npm package with one ES module, a CommonJS copy
// and their type declarations.
// It uses Deno's built-in bundler and compiler, so it works offline.

import { PONTOON_VERSION } from "../src/node/config.ts";
import { bundle, ROOT } from "./support/bundle.ts";

const DEFAULT_OUT = "out/client";
const HELP = `Usage: deno task build:client [DIR]

Writes the SDK to DIR [${DEFAULT_OUT}] as the npm package "pontoon-client": an ES module without
dependencies, and its types. Publish it with npm publish, or install it by path with npm install.
Exit codes: 0 built, 1 failed, 64 usage.`;
const EXIT_USAGE = 64;

const README = `# pontoon-client

Client for Pontoon, a partitioned, linearizable key-value store. It has no dependencies and runs on
Node 26 and later, Deno, browsers and Cloudflare Workers. Both \`import\` and \`require()\` work.

\`\`\`js
import { connect } from "pontoon-client"; // without npm: from "./pontoon-client/mod.js"

const kv = await connect(["http://127.0.0.1:7001"], { timeoutMs: 5000 });
await kv.set("greeting", { text: "hello" });
const { value, revision } = await kv.get("greeting");
const result = await kv.set("greeting", value, { ifRevision: revision });
if (!result.ok) console.log("another client was faster: revision", result.revision);
await kv.close();
\`\`\`

The type declarations document the full API.
`;

export const PACKAGE = {
  name: "pontoon-client",
  version: PONTOON_VERSION,
  description: "Client for Pontoon, a partitioned, linearizable key-value store",
  license: "MIT",
  type: "module",
  main: "./mod.js",
  types: "./mod.d.ts",
  exports: {
    ".": {
      // Where `require` can load ES modules, a program gets one copy of the SDK's classes.
      "module-sync": { types: "./mod.d.ts", default: "./mod.js" },
      require: { types: "./mod.d.cts", default: "./mod.cjs" },
      types: "./mod.d.ts",
      default: "./mod.js",
    },
  },
  files: ["mod.js", "mod.d.ts", "mod.cjs", "mod.d.cts", "LICENSE", "README.md"],
  engines: { node: ">=26" },
  sideEffects: false,
};

/** Matches APIs that some of the supported browsers and edge runtimes lack. */
const FOREIGN =
  /\bDeno\.|["']node:|\brequire\(|\bprocess\.|\busing [a-z]+ =|\bArray\.fromAsync\b|\bwithResolvers\b/;

/**
 * Bundles the SDK into `mod.js` in `dir`. With `types`, also writes its declarations.
 *
 * @throws if bundling fails or the SDK uses a runtime-specific API.
 */
export async function bundleClient(dir: string, { types = false } = {}): Promise<void> {
  const declaration = types ? ["--declaration"] : [];
  await bundle("src/client/mod.ts", "--platform", "browser", ...declaration, "--outdir", dir);
  // Ignore comments, which may mention APIs of newer runtimes.
  const code = Deno.readTextFileSync(`${dir}/mod.js`).replace(/^\s*(?:\/?\*|\/\/).*$/gm, "");
  const foreign = FOREIGN.exec(code);
  if (foreign !== null) throw new Error(`Cannot publish the SDK: it uses ${foreign[0]}`);
}

/**
 * Builds the package in `dir`, creating the folder. Throws in the same cases as {@linkcode
 * bundleClient}.
 */
export async function buildClient(dir: string): Promise<void> {
  Deno.mkdirSync(dir, { recursive: true });
  await bundleClient(dir, { types: true });
  declareExportsOnly(dir);
  // An unexported type would be imported from a path that does not exist in the package.
  const missing = /from ["'](\.[^"']*)["']/.exec(Deno.readTextFileSync(`${dir}/mod.d.ts`));
  if (missing !== null) throw new Error(`Cannot publish the SDK: its types need ${missing[1]}`);
  // Deno finds the types through this directive. Other tools use `package.json`.
  const module = Deno.readTextFileSync(`${dir}/mod.js`);
  Deno.writeTextFileSync(`${dir}/mod.js`, `// @ts-self-types="./mod.d.ts"\n${module}`);
  Deno.writeTextFileSync(`${dir}/mod.cjs`, toCommonJs(module));
  Deno.copyFileSync(`${dir}/mod.d.ts`, `${dir}/mod.d.cts`);
  Deno.writeTextFileSync(`${dir}/package.json`, JSON.stringify(PACKAGE, null, 2) + "\n");
  Deno.writeTextFileSync(`${dir}/README.md`, README);
  Deno.copyFileSync(`${ROOT}LICENSE`, `${dir}/LICENSE`);
}

/** Matches the bundle's only module syntax: the list of exports at its end. */
const EXPORT_LIST = /export \{([^}]*)\};\s*$/;

/** Converts the bundle to CommonJS. */
function toCommonJs(module: string): string {
  return `"use strict";\n${module.replace(EXPORT_LIST, "module.exports = {$1};\n")}`;
}

/**
 * Fallback declarations for the global types that the SDK references. They let the package compile
 * without DOM or Node types, on TypeScript 5.2 or later.
 */
const SURROUNDINGS = `/// <reference lib="esnext.disposable" />
type AbortSignal = typeof globalThis extends { AbortSignal: { prototype: infer Type } } ? Type
  : { readonly aborted: boolean; readonly reason: any };
type Fetch = typeof globalThis extends { fetch: infer Type } ? Type
  : (input: any, init?: any) => Promise<any>;
`;

/** Matches the start of a top-level statement, or of the comment that documents it. */
const STATEMENT_START = /^(?=\/\*\*)|(?<!\*\/\n)^(?=[a-z])/m;

/**
 * Restores the line breaks around and within the comments that follow a brace. The bundler joins
 * the lines of an interface up to its first semicolon, and an editor then shows no such comment.
 */
function unfoldComments(declarations: string): string {
  return declarations.replace(/([{}]) \/\*\* (.*?) \*\/ /g, (_, brace: string, text: string) => {
    const indent = brace === "{" ? "    " : "";
    const lines = text.startsWith("* ")
      ? ["/**", ...text.split(/ (?=\*(?: |$))/).map((line) => ` ${line}`), " */"]
      : [`/** ${text} */`];
    return [brace, ...lines, ""].join(`\n${indent}`);
  });
}

/**
 * Removes from the declarations every value export that the bundle lacks, because it would be
 * undefined at run time. The compiler declares the exports of all the SDK's files. Internal classes
 * remain exported as types.
 */
function declareExportsOnly(dir: string): void {
  const [, list] = EXPORT_LIST.exec(Deno.readTextFileSync(`${dir}/mod.js`))!;
  const values = new Set(list.split(",").map((name) => name.trim()));
  const file = `${dir}/mod.d.ts`;
  const types: string[] = [];
  const statements = unfoldComments(Deno.readTextFileSync(file)).split(STATEMENT_START)
    .flatMap((statement) => {
      // A file's re-export would repeat the export of the declaration itself.
      if (/^export (?:type )?\{/m.test(statement)) return [];
      const [, kind, name] =
        /^export declare (?:abstract )?(class|function|const|let|var) ([\w$]+)/m.exec(statement) ??
          [];
      if (name === undefined || values.has(name)) return [statement];
      if (kind === "function") return [];
      if (kind === "class") types.push(name);
      return [statement.replace(/^export /m, "")];
    });
  const declared = statements.filter((statement) => !statement.startsWith("import ")).join("");
  // Drop the imports that only the removed functions used.
  const needed = statements.filter((statement) => {
    const [, names] = /^import (?:type )?\{([^}]*)\} from "\.\.?\//.exec(statement) ?? [];
    return names === undefined || names.split(",").some((name) => {
      const own = name.replace(/^\s*type /, "").trim();
      return new RegExp(`(?<![\\w$])${own}(?![\\w$])`).test(declared);
    });
  });
  const text = `${needed.join("")}\nexport type { ${types.join(", ")} };\n`;
  Deno.writeTextFileSync(
    file,
    SURROUNDINGS + text.replaceAll("Uint8Array<ArrayBuffer>", "Uint8Array")
      .replaceAll("typeof fetch", "Fetch"),
  );
}

if (import.meta.main) {
  const [dir = DEFAULT_OUT, ...rest] = Deno.args;
  if (rest.length > 0 || dir.startsWith("-")) {
    console.log(HELP);
    Deno.exit(dir === "--help" ? 0 : EXIT_USAGE);
  }
  await buildClient(dir);
  const { size } = Deno.statSync(`${dir}/mod.js`);
  console.log(`${dir}: pontoon-client ${PONTOON_VERSION}, ${Math.round(size / 1024)} KiB`);
}
