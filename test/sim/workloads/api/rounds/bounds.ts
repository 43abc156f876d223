// Sends requests that exceed a limit by one. Each must get that limit's own error and store nothing.

import { assert, assertEquals } from "@std/assert";
import { PontoonError } from "../../../../../src/client/mod.ts";
import type { LimitName } from "../../../limits/names.ts";
import { limit, probe } from "../../../reach/recorder.ts";
import { type HttpRequest, HttpUser, JSON_BODY } from "../http_user.ts";
import { RedisUser } from "../redis_user.ts";
import {
  deleteRange,
  openConnections,
  openStreams,
  openWatches,
  type Program,
  transact,
} from "./capacities.ts";
import { NodeClient, type Round } from "./round.ts";
import { times } from "../../../../support/arrays.ts";

/** One HTTP request, a Redis pipeline, or a program. */
type Request = HttpRequest | string[][] | Program;

type Bound = readonly [
  /** Regular expression of the error, in which `#` stands for the limit's value. */
  error: string,
  request: (count: number, key: string) => Request,
  /** Highest value of the limit at which the request is cheap enough to send. */
  valueMax?: number,
];

const text = (length: number) => "x".repeat(length);
const post = (path: string, body: string | Uint8Array<ArrayBuffer>, headers = {}): HttpRequest => {
  return { method: "POST", path, headers: { ...JSON_BODY, ...headers }, body };
};
const put = (key: string, headers: Record<string, string>, body = "1"): HttpRequest => {
  return { method: "PUT", path: `/key/${key}`, headers, body };
};
const txn = (document: unknown) => post("/txn", JSON.stringify(document));
/** Returns a transaction whose JSON is too long to be parsed in one step. */
const longTxn = (fields: object) => post("/txn", JSON.stringify(fields) + " ".repeat(40_000));
const write = (key: string) => ({ op: "put", key, value: "1" });
const LIST = { "content-type": "application/x-redis-list+json" };
const BODY = "body exceeds the limit of # bytes";
const AT_MOST = "at most # elements|<=# items";
const TXN_LIMITS = "may have # operations";

export const BOUNDS: { readonly [Name in LimitName]?: Bound } = {
  ADMIN_BODY_SIZE_BYTES_MAX: [BODY, (n) => post("/cluster/revisions", new Uint8Array(n))],
  BATCH_BODY_SIZE_BYTES_MAX: [BODY, (n) => post("/batch", new Uint8Array(n))],
  BATCH_OPERATIONS_MAX: [
    AT_MOST,
    (n, key) => post("/batch", JSON.stringify({ operations: times(n, () => write(key)) })),
  ],
  CALLS_LINE_SIZE_BYTES_MAX: [
    "limit of # bytes",
    (n) => post("/calls", new Uint8Array(n), { "content-length": `${n}` }),
  ],
  CONTENT_TYPE_SIZE_BYTES_MAX: [
    "at most # characters",
    (n, key) => put(key, { "content-type": `a/${text(n - 2)}` }),
  ],
  CURSOR_LENGTH_MAX: [
    "invalid-cursor",
    (n) => ({ method: "GET", path: `/keys?cursor=${text(n)}` }),
  ],
  DOCUMENT_LIST_MAX: [
    TXN_LIMITS,
    (n, key) => longTxn({ then: [write(key)], other: times(n, () => 0) }),
  ],
  IDEMPOTENCY_KEY_SIZE_BYTES_MAX: [
    "1 to # visible",
    (n, key) => put(key, { "idempotency-key": text(n) }),
  ],
  ITEMS_BODY_SIZE_BYTES_MAX: [BODY, (n, key) => post(`/key/${key}/items`, new Uint8Array(n), LIST)],
  ITEMS_PAGE_MAX: [
    "must be 1 to #",
    (n, key) => ({ method: "GET", path: `/key/${key}?limit=${n}` }),
  ],
  JSON_DEPTH_MAX: [
    "more than # deep",
    (n, key) => put(key, JSON_BODY, "[".repeat(n) + "]".repeat(n)),
  ],
  JSON_FRAME_BYTES_MAX: [
    "too much data outside",
    (n, key) => txn({ then: [write(key)], other: text(n) }),
  ],
  JSON_LISTS_MAX: [
    "invalid-body",
    (n) => longTxn(Object.fromEntries(times(n, (i) => [`a${i}`, []]))),
  ],
  JSON_MEMBERS_MAX: [
    "invalid-body",
    (n) => longTxn({ then: [Object.fromEntries(times(n, (i) => [`a${i}`, 0]))] }),
  ],
  JSON_VALUES_MAX: [
    "limit of # values",
    (n, key) =>
      post(`/key/${key}/items`, `[${"0,".repeat(n)}0]`, {
        "content-type": "application/x-redis-stream+json",
      }),
  ],
  KV_CONNECT_BODY_SIZE_BYTES_MAX: [BODY, (n, key) => post(`/kv/${key}`, new Uint8Array(n))],
  KEY_SIZE_BYTES_MAX: ["the limit is #", (n) => put(text(n), {})],
  POST_BODY_SIZE_BYTES_MAX: [BODY, (n, key) => post(`/key/${key}/increment`, "{}".padEnd(n))],
  REVISION_FLOOR_MAX: ["<=#", (n) => post("/cluster/revisions", `{"floor":${n}}`)],
  SCAN_LIMIT_MAX: ["must be 1 to #", (n) => ({ method: "GET", path: `/keys?limit=${n}` })],
  TXN_BODY_SIZE_BYTES_MAX: [BODY, (n) => post("/txn", new Uint8Array(n))],
  TXN_RANGE_COMPARES_MAX: [
    "and # ranges",
    (n, key) =>
      txn({
        if: times(n, () => ({ start: key, end: `${key}~`, others: false })),
        then: [write(key)],
      }),
  ],
  TXN_RANGE_KEYS_MAX: ["more than # keys", deleteRange, 8],
  TXN_REQUEST_COMPARES_MAX: [
    "at most # keys",
    (n, key) => txn({ if: times(n, () => ({ key, revision: 0 })), then: [write(key)] }),
    1000,
  ],
  TXN_REQUEST_OPERATIONS_MAX: [TXN_LIMITS, (n, key) => txn({ then: times(n, () => write(key)) })],
  // Simulated nodes lower this limit to 1 MiB.
  VALUE_SIZE_BYTES_MAX_DEFAULT: [
    BODY.replace("#", `${2 ** 20}`),
    (_, key) => put(key, {}, text(2 ** 20 + 1)),
  ],

  DASHBOARD_STREAMS_MAX: ["[Tt]oo many", (n) => openStreams(n, "/dashboard/events")],
  WATCHES_MAX: ["too many are open", (n, key) => openStreams(n, `/watch?key=${key}`), 24],

  LIST_PAGE_SIZE_MAX: [
    "between 1 and #",
    (n, prefix) => ({ round }) => Array.fromAsync(round.kv.list({ prefix }, { pageSize: n })),
  ],
  TRANSACT_GUARDS_MAX: [
    "at most # guards",
    (n, key) => transact(n, (tx) => tx.guard({ guard: { key, exists: false } })),
  ],
  TRANSACT_KEYS_MAX: [
    "at most # keys",
    (n, key) => transact(n, (tx, i) => tx.get(`${key}/${i}`)),
    200,
  ],
  TRANSACT_OPERATIONS_MAX: ["at most # writes", (n, key) => transact(n, (tx) => tx.set(key, 1))],
  TRANSACT_RANGES_MAX: [
    "at most # ranges",
    (n, key) => transact(n, (tx, i) => tx.list(`{${key}}${i}/`)),
    8,
  ],
  WATCHES_DEFAULT: ["# watches are already open", openWatches],

  REDIS_CLIENTS_MAX: ["max number of clients", (n) => openConnections(n, "PING\r\n"), 64],
  REDIS_INLINE_SIZE_BYTES_MAX: ["too big inline request", (n) => openConnections(1, text(n))],
  REDIS_BITFIELD_OPERATIONS_MAX: [
    "at most # subcommands",
    (n, key) => [["BITFIELD", key, ...times(n, () => ["SET", "u1", "0", "1"]).flat()]],
    100,
  ],
  REDIS_BLOCKING_KEYS_MAX: [
    "limit of # keys",
    (n, key) => [["BLPOP", ...times(n, (i) => `${key}${i}`), "0.01"]],
  ],
  REDIS_KEYS_SIZE_BYTES_MAX: [
    "# bytes of keys",
    (n, key) => [["MSET", key, "1", ...times(n >>> 10, (i) => [`${i}`.padEnd(1024), "1"]).flat()]],
    32_768,
  ],
  REDIS_PATTERNS_MAX: [
    "limit of # patterns",
    (n, key) => times(n, (i) => ["PSUBSCRIBE", `${key}${i}`]),
    100,
  ],
  REDIS_PATTERNS_SIZE_BYTES_MAX: ["patterns or # bytes", (n) => [["PSUBSCRIBE", text(n)]], 4096],
  REDIS_PATTERN_SIZE_BYTES_MAX: [
    "pattern exceeds the limit of # bytes",
    (n) => [["KEYS", "?".repeat(n)]],
    8192,
  ],
  REDIS_QUEUED_SIZE_BYTES_MAX: [
    "transaction exceeds the limit of # bytes",
    (n, key) => [["MULTI"], ...times(4, () => ["SET", key, text((n >>> 2) + 1)]), ["EXEC"]],
    262_144,
  ],
  REDIS_SAMPLE_MAX: [
    "the limit is # members",
    (n, key) => [["SADD", `${key}s`, "a"], ["SRANDMEMBER", `${key}s`, `${-n}`], ["DEL", `${key}s`]],
  ],
  REDIS_TRACKED_PREFIXES_MAX: [
    "at most # prefixes",
    (
      n,
      key,
    ) => [
      ["HELLO", "3"],
      ["CLIENT", "TRACKING", "ON", "BCAST", ...times(n, (i) => ["PREFIX", `${key}${i}:`]).flat()],
    ],
    100,
  ],
  REDIS_WORDS_MAX: ["# arguments", (n, key) => [["RPUSH", key, ...times(n - 2, () => "1")]], 4096],
  TXN_COMPARES_MAX: [
    "# keys",
    (n, key) => [["SUNIONSTORE", key, ...times(n - 1, (i) => `${key}${i}`)]],
    2000,
  ],
};

/** With shrunk batch sizes, a request at a bound takes thousands of round trips. */
const REDIS_TIMEOUT_MS = 60_000;

/** Sends a request. Returns its first error, or undefined if it succeeded. */
async function findError(client: NodeClient, request: Request): Promise<string | undefined> {
  const { round: { env, name }, node } = client;
  if (typeof request === "function") {
    try {
      return void await request(client);
    } catch (error) {
      const { code, status, message } = error as PontoonError;
      return error instanceof PontoonError ? `${code} (${status}): ${message}` : message;
    }
  }
  if (!Array.isArray(request)) {
    const response = await new HttpUser(env, name, undefined, node).send(request);
    if (response === undefined) return "connection: no response";
    if (response.status < 400) return undefined;
    // KV Connect reports errors as plain text.
    const { code, detail = response.text } = request.path.startsWith("/kv/")
      ? { code: "kv" }
      : JSON.parse(response.text);
    return `${code} (${response.status}): ${detail}`;
  }
  const redis = new RedisUser(env, name);
  if (!await redis.connect(node)) return "connection: refused";
  // A cluster without tokens rejects this, which is harmless.
  await redis.send([["AUTH", "root"]]);
  const replies = await redis.send(request, REDIS_TIMEOUT_MS);
  redis.close();
  return replies.find((reply) => reply instanceof Error)?.message;
}

export async function checkBounds(round: Round): Promise<void> {
  const { env, kv, name: key, isLast } = round;
  if (!isLast) return;
  const client = await NodeClient.find(round);
  for (const [name, [error, request, valueMax = Infinity]] of Object.entries(BOUNDS)) {
    const value = limit(name);
    if (value > valueMax) continue;
    // Each watch may occupy one of the requests that a peer serves at once.
    if (name === "WATCHES_MAX" && value >= limit("INBOUND_REQUESTS_MAX")) continue;
    const message = await findError(client, request(value + 1, key));
    assert(message !== undefined, `a request that exceeds ${name} succeeded`);
    const isOwn = new RegExp(error.replaceAll("#", `${value}`))
      .test(message.replace(/(?<=\d),(?=\d{3})/g, ""));
    probe(name, isOwn);
    if (!isOwn) env.onError(`${message} (instead of the error of ${name})`);
  }
  assertEquals((await kv.get(key)).revision, 0, "a rejected request stored a value");
}
