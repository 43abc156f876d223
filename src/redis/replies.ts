// Converts store results and command errors to Redis replies.

import type { PartitionTimeMs, TxnOperationResult } from "../store/types.ts";
import type { OperationPlan } from "./commands/plans.ts";
import { CommandError } from "../redis_data/command_error.ts";
import { FailureError, OPERATION_ERRORS } from "./errors.ts";
import { ErrorReply, type Reply } from "../redis_data/resp/reply.ts";

/**
 * Builds a command's reply from its results, or returns the error of its first failed operation.
 */
export function buildReply(
  work: OperationPlan,
  results: readonly TxnOperationResult[],
  timeMs: PartitionTimeMs,
): Reply {
  if (!work.takesFailures) {
    for (const result of results) {
      if (result.kind === "failed") {
        return OPERATION_ERRORS[result.isCollection ? "wrong-type" : result.error];
      }
    }
  }
  try {
    return work.reply(results, timeMs);
  } catch (error) {
    return errorReply(error);
  }
}

/** Converts a `CommandError` to a reply. Rethrows any other error. */
export function errorReply(error: unknown): ErrorReply {
  if (error instanceof FailureError) return error.reply;
  if (error instanceof CommandError) return new ErrorReply(error.message);
  throw error;
}

/** Works like `errorReply` for a part of a transaction or script, and so rethrows a failure. */
export function commandErrorReply(error: unknown): ErrorReply {
  if (error instanceof FailureError) throw error;
  return errorReply(error);
}

/** Returns the result of `make`, or the mistake that it throws as a reply. */
export function replying(make: () => Reply): Reply {
  try {
    return make();
  } catch (error) {
    return commandErrorReply(error);
  }
}
