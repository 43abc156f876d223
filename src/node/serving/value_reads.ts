// Runs a request's synchronous read of the store so that it never blocks on a cold value
// (invariant: reads-fetch-first). The read runs as a trial, and runs again once its misses are in
// memory. Only the last run produces the response, so each run must check again that its state may
// be read.

import { bytesFromLatin1, utf8TextOrUndefined } from "../../base/bytes.ts";
import { type FetchScope, ValueReadError, type ValueStore } from "../../values/mod.ts";
import type { Failure } from "../api/api_types.ts";
import { failure, NOT_LEADER } from "../api/errors.ts";
import { encodeBase64Url } from "../../base/base64url.ts";

/** The node's value files, as requests use them. */
export type ValueReader = Pick<ValueStore, "read" | "createScope">;

/**
 * Returns the result of `read`, synchronously unless it needs a value from disk. `read` must have
 * no side effects, and its result must own its values.
 */
export function readValues<Result>(
  values: ValueReader,
  read: () => Result,
  deadlineMs: number,
  scope?: FetchScope,
): Result | Promise<Result | Failure> {
  const result = values.read(read, { deadlineMs }, scope);
  return result instanceof Promise ? result.catch(toReadFailure) : result;
}

/** Converts the rejection of a fetch to the failure of a request that has had no effect. */
export function toReadFailure(error: unknown): Failure {
  // The callers have no way to pass on an exception.
  if (!(error instanceof ValueReadError)) return failure("internal", "none", String(error));
  switch (error.code) {
    case "closed":
      return NOT_LEADER;
    case "too-large":
      return failure("read-too-large", "none", error.message);
    case "damaged":
      return describeDamage(error);
    case "timeout":
    case "aborted":
      return failure("unavailable", "none", error.message);
  }
}

/**
 * Names the damaged key. The request has passed the check of its scope for that key, and requests
 * that fail together are repeated one by one. The name is ASCII, as the Redis frontend requires.
 */
function describeDamage({ message, value, isLost }: ValueReadError): Failure {
  const bytes = bytesFromLatin1(value!.key);
  const text = utf8TextOrUndefined(bytes);
  const name = text === undefined
    ? `base64url ${encodeBase64Url(bytes)}`
    : JSON.stringify(text).replace(
      /[^ -~]/g,
      (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
  const advice = isLost
    ? "No replica has it: overwrite or delete the key"
    : "Another replica may have it or a newer value";
  const damage = failure("value-damaged", "none", `${message}, in the key ${name}. ${advice}`);
  return isLost ? { ...damage, keys: [value!.key] } : damage;
}
