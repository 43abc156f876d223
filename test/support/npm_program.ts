// Installs a program that is published as an npm package with one native package per platform.

import { existsSync } from "node:fs";
import { run } from "../../scripts/support/run.ts";

/**
 * Installs `spec` in `dir`, and returns the path of `file` in the native package.
 *
 * @param scope npm scope of the native packages
 */
export async function installProgram(
  dir: string,
  spec: string,
  scope: string,
  file: string,
): Promise<string> {
  Deno.writeTextFileSync(`${dir}/package.json`, "{}");
  const flags = ["--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
  await run("npm", ["install", ...flags, spec], { cwd: dir });
  const folder = `${dir}/node_modules/${scope}`;
  const found = [...Deno.readDirSync(folder)].map(({ name }) => `${folder}/${name}/${file}`)
    .find((path) => existsSync(path));
  if (found === undefined) {
    throw new Error(`Cannot install ${spec}: it has no ${file} for this platform`);
  }
  Deno.chmodSync(found, 0o755);
  return found;
}
