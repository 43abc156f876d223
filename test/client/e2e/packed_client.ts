// Installs the SDK as its users get it: built, packed by npm, and unpacked into `node_modules`.

import { buildClient } from "../../../scripts/build_client.ts";
import { run } from "../../../scripts/support/run.ts";

/** Installs `specs` in the project `dir`, without their scripts. */
export async function installPackages(dir: string, ...specs: string[]): Promise<void> {
  Deno.writeTextFileSync(`${dir}/package.json`, '{"type":"module"}');
  const flags = ["--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
  await run("npm", ["install", ...flags, ...specs], { cwd: dir });
}

/** Packs the package in `source` into `dir`, and returns the path of the tarball. */
export async function pack(source: string, dir: string): Promise<string> {
  const output = await run("npm", ["pack", "--silent", "--pack-destination", dir], { cwd: source });
  return `${dir}/${output.trim().split("\n").at(-1)}`;
}

/** Builds and packs `pontoon-client` in `dir`, and returns the path of the tarball. */
export async function packClient(dir: string): Promise<string> {
  await buildClient(`${dir}/client`);
  return await pack(`${dir}/client`, dir);
}
