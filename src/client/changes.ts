// Polls for changes with `GET /watch?until=now`, a finite event stream. A truncated response is
// discarded entirely (invariant: apply-complete-polls).

import { checkOptions, OPTIONS } from "./option_names.ts";
import type { CallExecutor } from "./calls/call_executor.ts";
import { PontoonError } from "./error.ts";
import { latin1OfBound, withQuery } from "./encoding/key.ts";
import { partitionOfPrefix } from "./list.ts";
import { EventParser, type ServerEvent } from "./watches/sse.ts";
import type { CallOptions, Change, Changes, ChangesOptions, WatchSelector } from "./types.ts";
import { decodeWatchEvent, watchParameter } from "./watches/watch.ts";

/** Undecoded result of one poll. */
export interface Poll {
  readonly events: readonly ServerEvent[];
  readonly cursor: string;
  /**
   * Log index up to which the events are complete, by partition. Leaderless partitions are omitted.
   */
  readonly applied: Readonly<Record<string, number>>;
}

/**
 * Fetches the changes after a cursor. Throws `PontoonError` `history-gone` if they are no longer
 * retained.
 */
export async function poll(
  caller: CallExecutor,
  selector: WatchSelector,
  after: string | undefined,
  { keysOnly = false, timeoutMs, signal }: CallOptions & { readonly keysOnly?: boolean } = {},
): Promise<Poll> {
  const keys = watchParameter(selector);
  const prefix = "prefix" in selector ? latin1OfBound(selector.prefix) : undefined;
  const response = await caller.call({
    method: "GET",
    route: "/watch",
    target: withQuery("/watch", [
      keys,
      ["until", "now"],
      ["after", after],
      ["keysOnly", keysOnly ? "true" : undefined],
    ]),
    partition: partitionOfPrefix(caller.routing, prefix),
    forward: true,
    kind: "read",
  }, { timeoutMs, signal });
  const events = new EventParser().push(response.text);
  const end = events.pop();
  if (end?.event !== "end" || end.id === undefined) throw cutShort(end);
  const { applied } = JSON.parse(end.data) as Pick<Poll, "applied">;
  return { events, cursor: end.id, applied };
}

/** Builds the error for a response that lacks its `end` event. */
function cutShort(last: ServerEvent | undefined): PontoonError {
  const problem = last?.event === "error" ? JSON.parse(last.data) as Record<string, unknown> : {};
  const { code = "connection", detail = "the response was truncated" } = problem;
  return new PontoonError(`${code}: ${detail}`, {
    code: String(code),
    outcome: "none",
    retryable: problem.retryable !== false,
  });
}

/** Implements {@linkcode Kv.changes}. */
export async function changes<T>(
  caller: CallExecutor,
  selector: WatchSelector,
  { after, json, ...options }: ChangesOptions,
): Promise<Changes<T>> {
  checkOptions(options, OPTIONS.changes);
  const { events, cursor, applied } = await poll(caller, selector, after, options);
  const given = events.flatMap((event) => {
    const { cursor: _, ...change } = decodeWatchEvent<T>({ ...event, id: cursor }, { json }) ??
      { cursor, type: "progress" };
    return change.type === "progress" ? [] : [change as Change<T>];
  });
  const requested =
    "key" in selector || partitionOfPrefix(caller.routing, latin1OfBound(selector.prefix))
      ? 1
      : caller.routing.partitions.length;
  return { changes: given, cursor, complete: Object.keys(applied).length >= requested };
}
