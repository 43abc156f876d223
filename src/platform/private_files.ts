// The modes of new files and directories that hold data or secrets. Only their owner has access.
// A setgid directory is shared on purpose, as with Kubernetes's `fsGroup`, so its group keeps the
// access that the umask allows. A file or directory that exists keeps its mode.
//
// `openLocal()` also runs on Node, so this file uses only APIs that both runtimes provide.

import { mkdirSync, statSync } from "node:fs";
import { dirname } from "node:path";

const SETGID = 0o2000;

/** Returns whether the nearest existing directory above `path` is setgid. */
function isSharedWithGroup(path: string): boolean {
  const parent = dirname(path);
  try {
    return (statSync(parent).mode & SETGID) !== 0;
  } catch (cause) {
    // Deno's permissions may end at `path`. The caller's own operation reports any other error.
    return (cause as { code?: string }).code === "ENOENT" && parent !== path &&
      isSharedWithGroup(parent);
  }
}

/** Returns the mode with which to create the file `path`. */
export function choosePrivateMode(path: string): number {
  return isSharedWithGroup(path) ? 0o660 : 0o600;
}

/** Creates a directory and its parents, unless they exist. */
export function makePrivateDirectory(path: string): void {
  mkdirSync(path, { recursive: true, mode: isSharedWithGroup(path) ? 0o770 : 0o700 });
}
