// Locates the PostgreSQL binaries on the machine of a node, which may be a host.

import { existsSync, readdirSync, realpathSync } from "node:fs";
import { dirname } from "node:path";
import { findProgram } from "./external_system.ts";

/** Directory in which Debian installs each server version, outside `PATH`. */
const DEBIAN = "/usr/lib/postgresql";

/** Returns the directory of the server binaries: from `PATH`, or else the newest Debian version. */
export function locatePrograms(): string | undefined {
  const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN) : [];
  const newest = versions.sort((a, b) => Number(b) - Number(a));
  const found = findProgram(["postgres"]) ??
    findProgram(["postgres"], newest.map((version) => `${DEBIAN}/${version}/bin`));
  return found && dirname(realpathSync(found));
}

/** Returns why PostgreSQL cannot run on this machine, or undefined if it can. */
export function findObstacle(): string | undefined {
  if (locatePrograms() === undefined) {
    return "needs the PostgreSQL server (apt-get install postgresql)";
  }
  return Deno.uid() === 0 && findProgram(["setpriv"]) === undefined
    ? "PostgreSQL does not run as root: use another user, or install setpriv (apt-get install util-linux)"
    : undefined;
}
