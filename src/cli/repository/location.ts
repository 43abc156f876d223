// Tells the location of a repository from the name of a backup file.

import { usage } from "../exit.ts";
import { statFile } from "../transfer/replacement.ts";

/** Reports whether `name` is a bucket or a directory. Throws `Exit` for other kinds of URL. */
export function isRepository(name: string): boolean {
  if (/^(s3|file):\/\//.test(name)) return true;
  if (/^[a-z][a-z\d]+:\/\//i.test(name)) {
    throw usage(`Cannot use ${name}: expected a file, a directory or s3://BUCKET/PREFIX`);
  }
  return name !== "-" && (name.endsWith("/") || statFile(name)?.isDirectory === true);
}

/** Throws `Exit` with `reason` if one of the flags is set. */
export function rejectFlags(flags: Readonly<Record<string, unknown>>, reason: string): void {
  for (const [flag, value] of Object.entries(flags)) {
    if (value !== undefined && value !== false) throw usage(`${flag} ${reason}`);
  }
}

export const NEEDS_REPOSITORY = 'needs s3://BUCKET/PREFIX or a directory (end a new one with "/")';
