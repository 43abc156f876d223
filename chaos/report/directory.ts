// Chooses, locks and clears report directories. A violation may not recur, so its report is never
// replaced. Neither is a directory in which another runner is at work.

import { existsSync, rmSync, statSync } from "node:fs";

/** The kernel releases a lock when its process ends, so a file that is left behind is harmless. */
const LOCK_FILE = ".lock";

export function isViolationReport(dir: string): boolean {
  try {
    return JSON.parse(Deno.readTextFileSync(`${dir}/results.json`)).valid === false;
  } catch {
    return false;
  }
}

/** Creates and locks `dir`. Returns undefined if it is locked already. */
export function lockDirectory(dir: string): Disposable | undefined {
  const path = `${dir}/${LOCK_FILE}`;
  Deno.mkdirSync(dir, { recursive: true });
  const file = Deno.openSync(path, { create: true, write: true });
  // The last holder may have removed the file since it was opened.
  const isHeld = file.tryLockSync(true) &&
    statSync(path, { throwIfNoEntry: false })?.ino === file.statSync().ino;
  if (!isHeld) return void file.close();
  return {
    [Symbol.dispose]() {
      rmSync(path, { force: true });
      file.close();
    },
  };
}

/** Locks the first of `dir`, `dir.2`, `dir.3` and so on that is free and reports no violation. */
export function claimRunDirectory(dir: string): Disposable & { readonly path: string } {
  for (let attempt = 1;; attempt++) {
    const path = attempt === 1 ? dir : `${dir}.${attempt}`;
    const lock = isViolationReport(path) ? undefined : lockDirectory(path);
    if (lock !== undefined) return { ...lock, path };
  }
}

/** Returns the names in `dir`, apart from its lock. */
export function listContents(dir: string): string[] {
  if (!existsSync(dir)) return [];
  return Array.from(Deno.readDirSync(dir), ({ name }) => name).filter((name) => name !== LOCK_FILE);
}

export function clearDirectory(dir: string): void {
  for (const name of listContents(dir)) Deno.removeSync(`${dir}/${name}`, { recursive: true });
}

/** Creates or empties `dir`. Throws if it holds the report of a violation. */
export function resetDirectory(dir: string): void {
  if (isViolationReport(dir)) throw new Error(`Cannot reuse ${dir}: it reports a violation`);
  Deno.mkdirSync(dir, { recursive: true });
  clearDirectory(dir);
}
