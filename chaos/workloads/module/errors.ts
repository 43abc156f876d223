// Tells whose fault an error is: the system's, a library's or the workload's. The stack decides for
// an error that did not come out of one of the operation's tracked calls.

import { CLIENT_TIMEOUT_MS } from "../session.ts";

/** The start of a library's error in the history. */
export const LIBRARY_ERROR = "library error: ";

/** A call that the system failed or left unanswered. */
export class SystemError extends Error {
  override name = "SystemError";
}

/** A misuse of the workload interface. It ends the run, even if the workload catches it. */
export class MistakeError extends Error {
  override name = "MistakeError";
}

/** Matches a stack frame in the runtime, or in a package that is installed, cached or remote. */
const LIBRARY_FRAME = /[ (](?:ext|node|https?):|\/node_modules\/|\/npm\/.+\/\d+\.\d+\.\d+[^/]*\//;
const CAUSES_MAX = 4;

export function describeError(cause: unknown): string {
  // A connection that fails on several addresses has only a code.
  return cause instanceof Error ? cause.message || Object(cause).code || cause.name : String(cause);
}

/** Returns the innermost stack frame that has a file, or "". */
function findOrigin(error: unknown): string {
  return /^\s+at .*:\d+:\d+\)?$/m.exec(String(Object(error).stack))?.[0] ?? "";
}

export function isRaisedIn(error: unknown, url: string): boolean {
  return findOrigin(error).includes(url);
}

/** Returns whether a package or the runtime raised `error` or its cause. An assertion is a bug. */
export function isLibraryError(error: unknown): boolean {
  for (let i = 0; i < CAUSES_MAX && error instanceof Error; i++, error = error.cause) {
    if (error.name === "AssertionError") return false;
    if (LIBRARY_FRAME.test(findOrigin(error))) return true;
  }
  return false;
}

/** Returns whether `error` is a slip in the user's own code, such as a misspelt name. */
export function isProgrammingError(error: unknown): boolean {
  return error instanceof MistakeError ||
    (error instanceof TypeError || error instanceof ReferenceError) && !isLibraryError(error);
}

/** Rejects if `pending` takes longer than a client waits. */
export function withClientTimeout<T>(
  pending: PromiseLike<T>,
  timeoutMs: number = CLIENT_TIMEOUT_MS,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new SystemError("request timed out")), timeoutMs);
    Promise.resolve(pending).then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
