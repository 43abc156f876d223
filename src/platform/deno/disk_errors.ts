// Translates the runtime's file system errors into `DiskError`.

import { DiskError, type DiskErrorCode } from "../ports.ts";

const CODES: Readonly<Record<string, DiskErrorCode>> = {
  ENOENT: "not-found",
  EEXIST: "exists",
  ENOSPC: "no-space",
  EDQUOT: "no-space",
  EMFILE: "no-files",
  ENFILE: "no-files",
  EIO: "io",
};

export function toDiskErrorCode(cause: unknown): DiskErrorCode {
  if (cause instanceof Deno.errors.NotFound) return "not-found";
  if (cause instanceof Deno.errors.AlreadyExists) return "exists";
  // `Deno.FsFile` reports EDQUOT without a code.
  if (cause instanceof Error && /^Dis[ck] quota exceeded/.test(cause.message)) return "no-space";
  return CODES[(cause as { code?: string } | undefined)?.code ?? ""] ?? "other";
}

export function toDiskError(action: string, path: string, cause: unknown): DiskError {
  const reason = cause instanceof Error ? cause.message : String(cause);
  return new DiskError(toDiskErrorCode(cause), `Cannot ${action} ${path}: ${reason}`, { cause });
}

/** Runs a blocking call and converts any exception into a `DiskError`. */
export function attempt<T>(action: string, path: string, call: () => T): T {
  try {
    return call();
  } catch (cause) {
    throw toDiskError(action, path, cause);
  }
}
