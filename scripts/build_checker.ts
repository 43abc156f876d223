// `deno task build:checker`: builds the checker as the npm package `knossos-ts`, with the library,
// its type declarations, its worker script and the `knossos` command.

import { cpSync } from "node:fs";
import { posix } from "node:path";
import { bundle, ROOT } from "./support/bundle.ts";
import { run } from "./support/run.ts";

const DEFAULT_OUT = "out/checker";
const HELP = `Usage: deno task build:checker [DIR]

Writes the checker to DIR [${DEFAULT_OUT}] as the npm package "knossos-ts": ES modules without
dependencies, their types, and the knossos command. Install it by path with npm install.
Exit codes: 0 built, 1 failed, 64 usage.`;
const EXIT_USAGE = 64;

export const CHECKER_VERSION: string =
  JSON.parse(Deno.readTextFileSync(`${ROOT}checker/deno.json`)).version;

export const PACKAGE = {
  name: "knossos-ts",
  version: CHECKER_VERSION,
  description: "Checker for linearizability and transactional isolation",
  license: "MIT",
  type: "module",
  main: "./mod.cjs",
  types: "./types/mod.d.ts",
  exports: {
    ".": {
      require: { types: "./types/mod.d.cts", default: "./mod.cjs" },
      types: "./types/mod.d.ts",
      default: "./mod.js",
    },
    "./worker.js": "./worker.js",
    "./package.json": "./package.json",
  },
  bin: { knossos: "./knossos.js" },
  engines: { node: ">=26" },
};

/** The compiler ends before V8's top tier and parallel collector repay their CPU time. */
export const COMPILER_ENV = {
  DENO_V8_FLAGS: "--max-opt=2,--single-threaded-gc,--min-semi-space-size=32",
};

/** The bundles: output file, entry point and first line. Deno finds the types by the directive. */
const MODULES = [
  ["mod.js", "checker/mod.ts", '// @ts-self-types="./types/mod.d.ts"\n'],
  [
    "worker.js",
    "checker/workers/worker.ts",
    "export {}; // Tools would otherwise take it for CommonJS.\n",
  ],
  ["knossos.js", "checker/cli/bin.ts", "#!/usr/bin/env node\n"],
] as const;

/**
 * Builds the package in `dir`, creating the folder.
 *
 * @throws if bundling fails or the checker uses a Deno API.
 */
export async function buildChecker(dir: string): Promise<void> {
  Deno.mkdirSync(dir, { recursive: true });
  const out = Deno.realPathSync(dir);
  for (const [name, entry, firstLine] of MODULES) {
    const file = `${out}/${name}`;
    await bundle(entry, "--platform", "browser", "--external", "node:*", "--output", file);
    const code = Deno.readTextFileSync(file).replace('"./worker.ts"', '"./worker.js"');
    if (/\bDeno\./.test(code)) throw new Error(`Cannot publish ${entry}: it uses a Deno API`);
    Deno.writeTextFileSync(file, firstLine + code);
  }
  writeCommonJs(out);
  if (Deno.build.os !== "windows") Deno.chmodSync(`${out}/knossos.js`, 0o755);
  await declare(`${out}/types`);
  // The README's relative links lead to files of the repository, which the package lacks.
  const readme = Deno.readTextFileSync(`${ROOT}checker/README.md`)
    .replace(/\[([^\]\n]+)\]\((?!https?:|#)[^)\s]+\)/g, "$1");
  Deno.writeTextFileSync(`${out}/README.md`, readme);
  Deno.copyFileSync(`${ROOT}LICENSE`, `${out}/LICENSE`);
  Deno.writeTextFileSync(`${out}/package.json`, JSON.stringify(PACKAGE, null, 2) + "\n");
}

/** Converts `mod.js`, whose only module syntax is its list of exports, to `mod.cjs`. */
function writeCommonJs(dir: string): void {
  const code = Deno.readTextFileSync(`${dir}/mod.js`)
    .replace(/^\/\/ @ts-self-types.*/, '"use strict";')
    .replaceAll(
      "import.meta.url",
      'module.require("node:url").pathToFileURL(__filename).href',
    )
    .replace(
      /export \{([^}]*)\};\s*$/,
      (_, list: string) => `module.exports = {${list.replaceAll(/(\S+) as (\w+)/g, "$2: $1")}};\n`,
    );
  Deno.writeTextFileSync(`${dir}/mod.cjs`, code);
}

/**
 * Writes one declaration file per source file that the public types refer to. A single file, as in
 * the SDK's package, would merge unrelated internal types that share a name.
 */
async function declare(dir: string): Promise<void> {
  const temporary = `${dir}.tmp`;
  try {
    // The HTML report's script is internal and needs the DOM's types, which conflict with Deno's
    // own when declarations are generated. Compile a copy of the sources without its body.
    cpSync(`${ROOT}checker`, temporary, { recursive: true });
    Deno.writeTextFileSync(`${temporary}/html/client.ts`, "export function startPage(): void {}");
    const options = ["--quiet", "--no-config", "--declaration", "--outdir", "out"];
    await run(Deno.execPath(), ["transpile", ...options, "mod.ts"], {
      cwd: temporary,
      env: COMPILER_ENV,
    });
    const paths = new Set(["/mod"]);
    for (const path of paths) {
      const text = Deno.readTextFileSync(`${temporary}/out${path}.d.ts`)
        .replace(/"(\.\.?\/[^"]+)\.ts"/g, (_, target: string) => {
          paths.add(posix.join(posix.dirname(path), target));
          return `"${target}.js"`;
        });
      Deno.mkdirSync(dir + path.slice(0, path.lastIndexOf("/")), { recursive: true });
      Deno.writeTextFileSync(`${dir}${path}.d.ts`, text);
      Deno.writeTextFileSync(
        `${dir}${path}.d.cts`,
        text.replace(/("\.\.?\/[^"]+)\.js"/g, '$1.cjs"'),
      );
    }
  } finally {
    Deno.removeSync(temporary, { recursive: true });
  }
}

if (import.meta.main) {
  const [dir = DEFAULT_OUT, ...rest] = Deno.args;
  if (rest.length > 0 || dir.startsWith("-")) {
    console.log(HELP);
    Deno.exit(dir === "--help" ? 0 : EXIT_USAGE);
  }
  await buildChecker(dir);
  console.log(`${dir}: knossos-ts ${CHECKER_VERSION}`);
}
