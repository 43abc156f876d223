// Chooses and clears report directories. A violation may not recur, so its report is never replaced.

import { existsSync } from "node:fs";

export function isViolationReport(dir: string): boolean {
  try {
    return JSON.parse(Deno.readTextFileSync(`${dir}/results.json`)).valid === false;
  } catch {
    return false;
  }
}

/** Returns the first of `dir`, `dir.2`, `dir.3` and so on that reports no violation. */
export function chooseRunDirectory(dir: string): string {
  for (let attempt = 1;; attempt++) {
    const candidate = attempt === 1 ? dir : `${dir}.${attempt}`;
    if (!isViolationReport(candidate)) return candidate;
  }
}

/** Replaces `dir` with an empty directory. Throws if it holds the report of a violation. */
export function resetDirectory(dir: string): void {
  if (isViolationReport(dir)) throw new Error(`Cannot reuse ${dir}: it reports a violation`);
  if (existsSync(dir)) Deno.removeSync(dir, { recursive: true });
  Deno.mkdirSync(dir, { recursive: true });
}
