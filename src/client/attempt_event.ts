// Builds the event that the `onAttempt` hook receives.

import type { Call } from "./calls/call.ts";
import type { PooledNode } from "./calls/node_pool.ts";
import type { AttemptEvent } from "./types.ts";
import { type CallResponse, classifyResponse } from "./calls/retry_policy.ts";

/** Describes attempt `number` of a call. Without a response, `error` is the reason. */
export function buildAttemptEvent(
  call: Call,
  { url }: PooledNode,
  number: number,
  durationMs: number,
  response: CallResponse | undefined,
  error: unknown,
): AttemptEvent {
  const { method, route, partition } = call.request;
  const status = response?.status ?? 0;
  let code: string | undefined;
  if (response === undefined) code = error instanceof Error ? error.name : String(error);
  else {
    const verdict = classifyResponse(response, false);
    if (verdict.kind !== "decided") code = verdict.error.code;
  }
  return {
    method,
    route,
    url,
    partition,
    attempt: number,
    durationMs,
    status,
    ...(code === undefined ? {} : { code }),
  };
}
