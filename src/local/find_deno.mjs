// Locates the Deno executable for the npm package, and prepares its environment.

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import process from "node:process";

const DENO_VERSION = "2.9.11";
/**
 * Variables with which tools instrument or control a program. Deno reads them too, and would load
 * their modules, open their channels or move its HTTP server.
 */
const PROGRAM_VARIABLES =
  /^(?:NODE_(?:OPTIONS|CHANNEL_\w+|UNIQUE_ID|V8_COVERAGE)|DENO_(?:SERVE_ADDRESS|COVERAGE_DIR))$/i;

/** Returns this process's environment without the variables that are meant for its own program. */
export function denoEnvironment() {
  return Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !PROGRAM_VARIABLES.test(name)),
  );
}

/**
 * Returns the command that runs npx. On Windows `npx` is a batch file, which only a shell can start,
 * so Node runs its script. The script lies beside that of the calling npm, or in Node's folder.
 */
function findNpx() {
  const { platform, execPath, env } = process;
  if (platform !== "win32") return ["npx"];
  const folders = [
    dirname(env.npm_execpath ?? execPath),
    join(dirname(execPath), "node_modules/npm/bin"),
  ];
  const script = folders.map((folder) => join(folder, "npx-cli.js")).find(existsSync);
  return script === undefined ? ["npx"] : [execPath, script];
}

/**
 * Returns the command that runs Deno. Prefers the package's optional dependency, then
 * `PONTOON_DENO` or `deno` on the PATH if it has the required version, and falls back to npx.
 */
export function findDeno() {
  const { platform, arch, env } = process;
  const name = `@deno/${platform}-${arch}${platform === "linux" ? "-glibc" : ""}`;
  try {
    const home = dirname(createRequire(import.meta.url).resolve(`${name}/package.json`));
    return [join(home, platform === "win32" ? "deno.exe" : "deno")];
  } catch {
    // The package was installed with `--omit=optional`, or this is a checkout.
  }
  const found = env.PONTOON_DENO ?? "deno";
  const { stdout } = spawnSync(found, ["--version"], { encoding: "utf8" });
  return stdout?.startsWith(`deno ${DENO_VERSION} `)
    ? [found]
    : [...findNpx(), "-y", `deno@${DENO_VERSION}`];
}
