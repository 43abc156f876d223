// Wraps a simulated client's call in a `POST /calls` request batch, with filler calls that are not
// recorded in the history. As in the SDK, each attempt of a call may be sent batched or alone.

import type { Attempt, HttpCall } from "./http_client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { HttpResponse } from "./workload.ts";

const OTHERS_MAX = 8;
const OTHER_KEYS = 20;
const SESSION_HEADER = /^(\w+);seq=(\d+);ack=(\d+)/;

/** Result of a read whose value is too long for a batch, so that it must be sent alone. */
export const TOO_LONG: Attempt = { kind: "none", reason: "calls: 0" };

/** A batch request that wraps one call, and a function that extracts that call's result. */
export interface CallBatch {
  readonly call: HttpCall;
  attemptOf(attempt: Attempt): Attempt;
}

/** Wraps a read or a session write in a request batch. */
export function wrapInCallBatch(
  { method, path, headers, body }: HttpCall,
  random: SeededRandom,
): CallBatch {
  const { "pontoon-session": own = "", "content-length": _, ...rest } = headers;
  const [, session, sequence = 0, acknowledged = 0] = SESSION_HEADER.exec(own) ?? [];
  const calls: unknown[] = Array.from({ length: random.int(OTHERS_MAX) }, () => {
    const target = `/key/other${random.int(OTHER_KEYS)}`;
    return random.chance(0.5) ? ["GET", target, 1000] : ["PUT", target, 1000, 0, 0, "o"];
  });
  const place = random.int(calls.length + 1);
  const options = [method, path, 1000, Number(sequence), Number(acknowledged), body ?? null, rest];
  calls.splice(place, 0, options);
  const text = JSON.stringify({ session, calls });
  const length = String(text.length);
  return {
    call: {
      method: "POST",
      path: "/calls",
      headers: { "content-type": "application/json", "content-length": length },
      body: text,
    },
    attemptOf: (attempt) => {
      if (attempt.kind !== "decided" || attempt.response.status !== 200) return attempt;
      const responses = attempt.response.body.trimEnd().split("\n")
        .flatMap((line) => JSON.parse(line).answers);
      const mine = responses.find(([at]) => at === place);
      return mine === undefined
        ? { kind: "unknown", reason: "calls: the answer broke off" }
        : parseCallResult(mine);
    },
  };
}

function parseCallResult(
  [, status, applied, document]: [number, number, number, unknown],
): Attempt {
  if (status === 0) return TOO_LONG;
  if (status === 503 || status === 429) {
    return { kind: "none", reason: `calls: ${status}` };
  }
  if (status === 504 || status === 500) return { kind: "unknown", reason: `calls: ${status}` };
  const headers = new Headers({ "pontoon-applied": String(applied) });
  const response: HttpResponse = { status, headers, body: JSON.stringify(document) };
  return { kind: "decided", response };
}
