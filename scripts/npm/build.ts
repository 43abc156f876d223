// `deno task build:package`: builds the modules of the `pontoon` npm package. `out/client` is the
// SDK. `out/local` adds `openLocal()` and the bundled node that it starts. `out/checker` is the
// checker, and `out/workload` has the types of a chaos workload.

import { buildChecker } from "../build_checker.ts";
import { buildClient } from "../build_client.ts";
import { bundle, ROOT } from "../support/bundle.ts";

const OUT = `${ROOT}out/local`;
const SDK_SOURCE = "../client/mod.ts";
const SDK_BUILT = "../client/mod.js";

await buildClient(`${ROOT}out/client`);
await buildChecker(`${ROOT}out/checker`);
await bundle("src/local/main.ts", "--platform", "deno", "--output", `${OUT}/main.js`);

// The SDK stays an import, so that both entry points share its classes.
const module = `${OUT}/mod.js`;
await bundle("src/local/mod.ts", "--external", "*/client/mod.ts", "--output", module);
const code = Deno.readTextFileSync(module).replaceAll(SDK_SOURCE, SDK_BUILT);
Deno.writeTextFileSync(module, `// @ts-self-types="./mod.d.ts"\n${code}`);

// The CommonJS copy is for loaders that cannot require an ES module, such as Jest's.
const commonJs = `${OUT}/node.cjs`;
await bundle("src/local/mod.ts", "--format", "cjs", "--output", commonJs);
const commonJsCode = Deno.readTextFileSync(commonJs).replaceAll(
  /\bimport_meta\d*\.url\b/g,
  'require("node:url").pathToFileURL(__filename).href',
);
Deno.writeTextFileSync(commonJs, commonJsCode);
const jsdomGlobals = Deno.readTextFileSync(`${ROOT}scripts/npm/jsdom_globals.cjs`);
Deno.writeTextFileSync(`${OUT}/jsdom.cjs`, jsdomGlobals + commonJsCode);
Deno.writeTextFileSync(
  `${OUT}/mod.cjs`,
  'module.exports = typeof document === "object" ? require("./jsdom.cjs") : require("./node.cjs");\n',
);

// The function's documentation is on its type, which becomes the declaration of the function.
const types = Deno.readTextFileSync(`${ROOT}src/local/types.ts`).replaceAll(SDK_SOURCE, SDK_BUILT)
  .replace(/export type OpenLocal = (\(.*\)) =>/, "export declare function openLocal$1:");
const sdkTypes = Deno.readTextFileSync(`${ROOT}out/client/mod.d.ts`);
Deno.writeTextFileSync(`${OUT}/mod.d.cts`, sdkTypes + types.replace(/^import .*$/m, ""));
Deno.writeTextFileSync(`${OUT}/mod.d.ts`, `${types}\nexport * from "${SDK_BUILT}";\n`);

// The file has only types, so it is its own declaration.
const workloadTypes = Deno.readTextFileSync(`${ROOT}chaos/workload_module.ts`)
  .replace("../checker/mod.ts", "../checker/types/mod.js");
Deno.mkdirSync(`${ROOT}out/workload`, { recursive: true });
Deno.writeTextFileSync(`${ROOT}out/workload/mod.d.ts`, workloadTypes);
Deno.writeTextFileSync(
  `${ROOT}out/workload/mod.js`,
  '// @ts-self-types="./mod.d.ts"\nexport {};\n',
);
Deno.writeTextFileSync(
  `${ROOT}out/workload/mod.d.cts`,
  workloadTypes.replace("/types/mod.js", "/types/mod.cjs"),
);
Deno.writeTextFileSync(`${ROOT}out/workload/mod.cjs`, "module.exports = {};\n");
