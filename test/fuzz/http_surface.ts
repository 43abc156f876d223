// Fuzz target for the HTTP API, run in-process on the real app and store. It builds requests from
// valid and mutated parts. No response may be a 500, and a canary write must succeed after each.

import { Api, rawRequest } from "../http/harness.ts";
import type { SeededRandom } from "../sim/world/random.ts";
import { mutated } from "./mutator.ts";
import type { Surface } from "./surface.ts";

const METHODS = ["GET", "PUT", "DELETE", "POST", "HEAD", "OPTIONS", "PATCH"];
const TARGETS = [
  "/key/a",
  "/key/long-1",
  "/key/long-2?raw",
  "/key/a?ttl=1.5",
  "/key/a/ttl?ttl=3",
  "/key/%7Bt%7Da?consistency=stale&maxStaleness=10",
  "/key/%00%ff",
  "/key64/YQ",
  "/keys?prefix=a&limit=3&reverse=true",
  "/keys?start=a&end=z&keysOnly=true&cursor=AQEB",
  "/keys?countOnly=true&format=ndjson",
  "/keys?prefix=long",
  "/txn",
  "/batch",
  "/watch?prefix=a&after=AgE",
  "/watch?key=a",
  "/watch?prefix=&name=all",
  "/cluster",
  "/cluster/members",
  "/cluster/partitions/3/move",
  "/cluster/transfer",
  "/cluster/hash?partition=3&applied=1",
  "/cluster/partitions/3/copy",
  "/cluster/partitions/3/changes?after=1",
  "/health/ready",
  "/metrics",
  "/openapi.json",
  "/docs",
  "/dashboard/events",
  "/",
];
const HEADERS: readonly (readonly [string, string])[] = [
  ["if-match", '"3"'],
  ["if-match", "*"],
  ["if-none-match", '*, "1"'],
  ["content-type", "application/json"],
  ["content-type", "text/plain; charset=utf-8"],
  ["accept", "application/json, application/octet-stream;q=0.5"],
  ["accept-encoding", "zstd, gzip;q=0"],
  ["idempotency-key", "k-1"],
  ["pontoon-session", "session;3;1"],
  ["pontoon-timeout-ms", "50"],
  ["pontoon-forward", "never"],
  ["pontoon-min-applied", "3"],
  ["last-event-id", "AgE"],
  ["range", "bytes=0-3"],
  ["content-length", "5"],
];
const BODIES = [
  "a value",
  '{"if":[{"key":"{t}a","op":"=","revision":3}],"then":[{"op":"put","key":"{t}a","value":"x","ttl":2}],"else":[{"op":"get","key":"{t}b"}]}',
  '{"if":[{"key":"{t}a","exists":true}],"then":[{"op":"deleteRange","start":"{t}","end":"{t}z"}]}',
  '{"operations":[{"op":"put","key":"a","value":"x"},{"op":"get","key64":"YQ"},{"op":"delete","key":"a","ifRevision":1}]}',
  '{"action":"remove","node":"n1"}',
  '{"from":"n1","to":"n2"}',
  '{"partition":3,"to":"n2"}',
  '{"ttl":5}',
  '{"operations":[{"op":"get","key":"long-1"},{"op":"get","key":"long-2"},{"op":"get","key":"long-3"}]}',
  '{"then":[{"op":"get","key":"long-1"}]}',
];
/** Large values that are preloaded so that responses can be large. */
const LONG_VALUES = 4;
const LONG_VALUE_BYTES = 300_000;
/** Number of chunks that a client reads from a stream before disconnecting. */
const CHUNKS_READ_MAX = 20;
/** Time by which the node must have dropped an unread response. */
const LET_GO_MS = 35_000;
/** Ways to abandon a response: cancel the body, abort the request, or stop reading. */
const WAYS = ["cancels", "aborts", "stops"] as const;

interface RequestParts {
  readonly method: string;
  readonly target: string;
  readonly headers: readonly (readonly [string, string])[];
  /** The body, one character per byte, if there is one. */
  readonly body?: string;
  readonly leaves?: Leaving;
}

interface Leaving {
  readonly way: typeof WAYS[number];
  /** Number of chunks read first. With 0, an aborting client does not wait for the headers. */
  readonly chunks: number;
}

const encoder = new TextEncoder();
const latin1 = (bytes: Uint8Array) =>
  Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
const bytesOf = (text: string) => Uint8Array.from(text, (char) => char.charCodeAt(0) & 0xff);

function pick<T>(list: readonly T[], random: SeededRandom): T {
  return list[random.int(list.length)];
}

/** Mutates the text with probability `chance`. */
function perhaps(text: string, random: SeededRandom, chance: number): string {
  return random.chance(chance) ? latin1(mutated(encoder.encode(text), random)) : text;
}

function requestFrom(random: SeededRandom): Uint8Array<ArrayBuffer> {
  const headers = Array.from({ length: random.int(4) }, () => {
    const [name, value] = pick(HEADERS, random);
    return [name, perhaps(value, random, 0.4)] as const;
  });
  const parts: RequestParts = {
    method: pick(METHODS, random),
    target: perhaps(pick(TARGETS, random), random, 0.5),
    headers,
    ...(random.chance(0.6) ? { body: perhaps(pick(BODIES, random), random, 0.5) } : {}),
    ...(random.chance(0.3) ? { leaves: { way: pick(WAYS, random), chunks: random.int(4) } } : {}),
  };
  return encoder.encode(JSON.stringify(parts));
}

export function httpSurface(): Surface {
  let api = new Api();
  let taken = 0;
  return {
    name: "http",
    corpus: [],
    input: requestFrom,
    take: async (input) => {
      // Reset the store periodically, so that data does not accumulate in a long run.
      if (taken++ % 5000 === 0) {
        api = new Api();
        const value = "v".repeat(LONG_VALUE_BYTES);
        for (let i = 0; i < LONG_VALUES; i++) await api.put(`/key/long-${i}`, value);
      }
      const leaving = new AbortController();
      const given = requestOf(input, leaving.signal);
      if (given === undefined) return;
      await responded(api, given.request, given.leaves, leaving);
      const { status, text } = await api.put("/key/canary", `${taken}`);
      if (status !== 200 && status !== 201) {
        throw new Error(`the canary write failed with ${status}: ${text}`);
      }
      const read = await api.get("/key/canary");
      if (read.json.value !== `${taken}`) throw new Error(`the canary lost a write: ${read.text}`);
    },
  };
}

/** Builds the request in `input`. Returns undefined if it could not arrive over a socket. */
function requestOf(
  input: Uint8Array,
  signal: AbortSignal,
): { request: Request; leaves?: Leaving } | undefined {
  try {
    const { method, target, headers, body, leaves } = JSON.parse(new TextDecoder().decode(input));
    if (typeof target !== "string" || !target.startsWith("/")) return undefined;
    // Deno's server would reject such a target itself.
    // deno-lint-ignore no-control-regex
    if (/[\x00-\x20\x7f-\uffff]/.test(target)) return undefined;
    const hasBody = body !== undefined && method !== "GET" && method !== "HEAD";
    const init = { headers, signal, ...(hasBody ? { body: bytesOf(body) } : {}) };
    return { request: rawRequest(method, target, init), leaves };
  } catch {
    return undefined;
  }
}

async function responded(
  api: Api,
  request: Request,
  leaves: Leaving | undefined,
  leaving: AbortController,
): Promise<void> {
  const responsive = Promise.resolve(api.app.fetch(request));
  if (leaves?.way === "aborts" && leaves.chunks === 0) leaving.abort();
  // Advance the simulated clock far enough for a waiting request to time out.
  let response: Response | undefined;
  responsive.then((result) => response = result, () => {});
  for (let i = 0; i < 400 && response === undefined; i++) await api.scheduler.runFor(50);
  if (response === undefined) throw new Error("no response within the timeout");
  const { status, body } = response;
  if (status === 500) throw new Error(`500: ${await response.text()}`);
  if (status < 200 || status > 599) throw new Error(`status ${status}`);
  if (body === null) return;
  const reader = body.getReader();
  for (let i = 0; i < (leaves?.chunks ?? CHUNKS_READ_MAX); i++) {
    const chunk = await Promise.race([
      reader.read(),
      api.scheduler.runFor(100).then(() => undefined),
    ]);
    if (chunk === undefined || chunk.done) break;
  }
  if (leaves?.way === "stops") return await api.scheduler.runFor(LET_GO_MS);
  if (leaves?.way === "aborts") leaving.abort();
  // Cancel the body, as the server does when a client disconnects.
  await reader.cancel();
}
