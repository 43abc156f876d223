// Runs the tour in Vercel's `edge-runtime`. The argument is the cluster's addresses.

import { readFileSync } from "node:fs";
import process from "node:process";
import { EdgeRuntime } from "edge-runtime";

const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");

// Next.js adds a `process` whose functions throw.
const getBuiltinModule = () => {
  throw new Error("process.getBuiltinModule is not supported in the Edge Runtime");
};
const runtime = new EdgeRuntime({
  extend: (context) => Object.assign(context, { process: { env: {}, getBuiltinModule } }),
});

// The sandbox has no modules.
const passed = await runtime.evaluate(`(async () => {
  const module = {};
  (() => { ${read("node_modules/pontoon-client/mod.cjs")} })();
  ${read("tour.mjs").replace("export const", "const")}
  const kv = await module.exports.connect(${
    JSON.stringify(process.argv[2])
  }, { timeoutMs: 60_000 });
  const { killedNode, ...steps } = TOUR;
  for (const [name, step] of Object.entries(steps)) await step(kv, name + "/");
  await kv.close();
  return Object.keys(steps).join();
})()`);
console.log(passed);
