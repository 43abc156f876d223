// npm `prepare` script: builds the package's modules before it is packed. For a git URL, npm runs
// it twice, so an up-to-date build is reused.

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { findDeno } from "../../src/local/find_deno.mjs";

/** File that the build writes last. */
const BUILT = "out/local/mod.d.ts";

/** Returns whether the build is newer than all its sources. */
function isBuilt() {
  if (!existsSync("out/client/package.json")) return false;
  const builtMs = statSync(BUILT, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const files = ["src", "checker", "scripts"].flatMap((folder) =>
    readdirSync(folder, { recursive: true }).map((file) => join(folder, file))
  );
  return ["deno.json", ...files].every((file) => statSync(file).mtimeMs < builtMs);
}

if (!isBuilt()) {
  const [deno, ...first] = findDeno();
  const args = [...first, "task", "build:package"];
  const { status, error } = spawnSync(deno, args, { stdio: "inherit" });
  if (error) console.error(`pontoon: cannot start Deno: ${error.message}`);
  process.exitCode = status ?? 1;
}
