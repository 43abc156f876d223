// Recognizes the errors with which a framework's `fetch` ends a render, as Next.js does when a page
// cannot be prerendered. Such an error must reach the framework unchanged and at once, and it says
// nothing about a node.

/** Mark of the object that React throws to postpone a component. */
const POSTPONE = Symbol.for("react.postpone");

/**
 * Error for a call whose batch met a framework's abort, which may be that of another render. A
 * batch that had to wait is sent in the asynchronous context of whichever call ended the wait.
 */
export class ForeignAbort extends Error {
  override readonly name = "ForeignAbort";

  constructor() {
    super("a framework aborted the batch of the call");
  }
}

/** Returns the framework's abort, if that is `error` or one of its causes. */
export function findFrameworkAbort(error: unknown): object | undefined {
  if (typeof error !== "object" || error === null) return undefined;
  const { digest, code, $$typeof, cause } = error as Record<string, unknown>;
  // Next.js marks the errors of its control flow with a digest.
  const isAbort = typeof digest === "string" || code === "NEXT_STATIC_GEN_BAILOUT" ||
    $$typeof === POSTPONE;
  return isAbort ? error : findFrameworkAbort(cause);
}

/** Throws the framework's abort, if that is `error` or one of its causes. */
export function rethrowFrameworkAbort(error: unknown): void {
  const abort = findFrameworkAbort(error);
  if (abort !== undefined) throw abort;
}
