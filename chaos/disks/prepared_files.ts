// Remembers the files that were put into a data directory before its node first started, such as a
// configuration. They belong to the installation, so a node that loses its disk gets them back.

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";

function locateCopy(dataDir: string): string {
  return `${dataDir}.prepared`;
}

/** Copies what `dataDir` holds before the first start. Later calls do nothing. */
export function keepPreparedFiles(dataDir: string): void {
  const copy = locateCopy(dataDir);
  if (existsSync(copy)) return;
  if (existsSync(dataDir)) execFileSync("cp", ["-a", dataDir, copy], { stdio: "pipe" });
  else Deno.mkdirSync(copy);
}

/** Puts the prepared files of `dataDir` into `folder`, the path by which the runner reaches it. */
export function restorePreparedFiles(dataDir: string, folder: string): void {
  const copy = locateCopy(dataDir);
  if (!existsSync(copy) || [...Deno.readDirSync(copy)].length === 0) return;
  execFileSync("cp", ["-a", `${copy}/.`, folder], { stdio: "pipe" });
}
