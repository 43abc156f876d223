// Polls for changes with `GET /watch?until=now`, a finite event stream. A truncated response is
// discarded entirely (invariant: apply-complete-polls).

import type { CallExecutor } from "./calls/call_executor.ts";
import { listNoAccesses } from "./calls/key_access.ts";
import type { PooledNode } from "./calls/pooled_node.ts";
import { classifyResponse } from "./calls/retry_policy.ts";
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
  /** The same for the partitions that have further changes, which did not fit in a paged poll. */
  readonly partial: Readonly<Record<string, number>>;
  /** Whether no partition is omitted. */
  readonly complete: boolean;
}

interface PollOptions extends CallOptions, Pick<ChangesOptions, "consistency"> {
  readonly keysOnly?: boolean;
  /** Whether the poll may end at the size that its link carries in time. */
  readonly isPaged?: boolean;
  /** Whether a cache sends the poll by itself. */
  readonly isBackground?: boolean;
}

/**
 * Fetches the changes after a cursor. Throws `PontoonError` `history-gone` if they are no longer
 * retained.
 */
export async function poll(
  caller: CallExecutor,
  selector: WatchSelector,
  after: string | undefined,
  options: PollOptions = {},
): Promise<Poll> {
  const { keysOnly = false, isPaged = false, isBackground, timeoutMs, signal } = options;
  const isStale = options.consistency === "stale";
  const keys = watchParameter(selector);
  const prefix = "prefix" in selector ? latin1OfBound(selector.prefix) : undefined;
  const partition = partitionOfPrefix(caller.routing, prefix);
  const { partialNodes } = caller;
  let responder: PooledNode;
  const response = await caller.call(
    {
      method: "GET",
      route: "/watch",
      target: withQuery("/watch", [
        keys,
        ["until", "now"],
        ["after", after],
        ["keysOnly", keysOnly ? "true" : undefined],
        ["consistency", isStale ? "stale" : undefined],
      ]),
      partition,
      forward: true,
      kind: isStale ? "stale" : "read",
      isBackground,
      listAccesses: listNoAccesses,
      pageType: isPaged ? "text/event-stream" : undefined,
      avoided: partialNodes,
      judge: (response, node) => {
        responder = node;
        // A node whose replica lags reports the error only at the end of the body.
        const at = response.text.lastIndexOf("event: error\ndata: ");
        const error = at >= 0 && cutShort(new EventParser().push(response.text.slice(at)).pop());
        if (error && error.retryable) {
          return { kind: "retry", where: "other", waitMs: 0, error };
        }
        return classifyResponse(response, false);
      },
    },
    { timeoutMs, signal },
  );
  const events = new EventParser().push(response.text);
  const end = events.pop();
  if (end?.event !== "end" || end.id === undefined) throw cutShort(end);
  const { applied, partial = {} } = JSON.parse(end.data) as Pick<Poll, "applied"> & Partial<Poll>;
  const requested = "key" in selector || partition ? 1 : caller.routing.partitions.length;
  const complete = Object.keys(applied).length + Object.keys(partial).length >= requested;
  if (!complete) {
    // A node responds twice only after all others were tried, so the search then starts over.
    if (partialNodes.has(responder!)) partialNodes.clear();
    partialNodes.add(responder!);
  }
  return { events, cursor: end.id, applied, partial, complete };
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
  const { events, cursor, complete } = await poll(caller, selector, after, options);
  const given = events.flatMap((event) => {
    const { cursor: _, ...change } = decodeWatchEvent<T>({ ...event, id: cursor }, { json }) ??
      { cursor, type: "progress" };
    return change.type === "progress" ? [] : [change as Change<T>];
  });
  return { changes: given, cursor, complete };
}
