// Maps errors to exit codes and messages. Scripts depend on the codes, so they must not change.

import { PontoonError } from "../client/mod.ts";

export const EXIT = {
  ok: 0,
  error: 1,
  usage: 2,
  notFound: 3,
  conflict: 4,
  unavailable: 5,
  unknown: 6,
} as const;

export type ExitCode = typeof EXIT[keyof typeof EXIT];

/** Help section that documents the exit codes. */
export const EXIT_HELP = `Exit codes
  0  success
  1  error
  2  invalid usage
  3  key or member not found
  4  conflict: a condition failed and nothing was applied
  5  unavailable: nothing was applied, try again
  6  outcome unknown: the operation may have been applied, or may be applied later`;

/** An error that terminates a command with a specific exit code. */
export class Exit extends Error {
  override readonly name = "Exit";
  readonly code: ExitCode;

  /** The message is printed to standard error unless it is empty. */
  constructor(code: ExitCode, message = "", options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** Creates a usage error for a mistake that the option parser cannot detect. */
export function usage(message: string): Exit {
  return new Exit(EXIT.usage, message);
}

const CONFLICT_CODES: ReadonlySet<string> = new Set(["conflict", "condition-failed"]);
const NOT_FOUND_CODES: ReadonlySet<string> = new Set(["not-found", "unknown-member"]);

/** Returns the exit code for an error. */
export function toExitCode(error: unknown): ExitCode {
  if (error instanceof Exit) return error.code;
  if (error instanceof TypeError || error instanceof RangeError) return EXIT.usage;
  if (!(error instanceof PontoonError)) return EXIT.error;
  if (error.outcome === "unknown") return EXIT.unknown;
  if (CONFLICT_CODES.has(error.code)) return EXIT.conflict;
  if (NOT_FOUND_CODES.has(error.code)) return EXIT.notFound;
  return error.retryable ? EXIT.unavailable : EXIT.error;
}

/** Returns the user-facing message for an error. */
export function errorMessage(error: unknown): string {
  if (!(error instanceof PontoonError)) {
    return error instanceof Error ? error.message : String(error);
  }
  return error.outcome === "unknown"
    ? `${error.message}\nThe outcome is unknown: the operation may have been applied, or may be applied later.`
    : error.message;
}
