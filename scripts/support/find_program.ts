// Locates the external programs that tests, benchmarks and other scripts run.

import { existsSync } from "node:fs";
import { delimiter } from "node:path";

/** Folders in which Debian installs programs that are not on an ordinary user's PATH. */
const SYSTEM_FOLDERS = ["/usr/sbin", "/sbin", ...postgresFolders()];

/** Returns the `bin` folder of each installed PostgreSQL version. */
function postgresFolders(): string[] {
  const all = "/usr/lib/postgresql";
  return existsSync(all) ? [...Deno.readDirSync(all)].map(({ name }) => `${all}/${name}/bin`) : [];
}

/** Returns the full path of a program, or undefined if it is not installed. */
export function findProgram(name: string): string | undefined {
  const folders = (Deno.env.get("PATH") ?? "").split(delimiter).concat(SYSTEM_FOLDERS);
  return folders.filter((folder) => folder !== "").map((folder) => `${folder}/${name}`)
    .find((path) => existsSync(path));
}
