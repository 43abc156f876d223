// Further forms of HTTP requests on a group of keys: other representations, conditions, routing
// headers, bounded staleness, streamed scans, large bodies and malformed requests. Each form is
// recorded as the transaction that it equals.

import { zstdDecompressSync } from "node:zlib";
import { assert, assertEquals } from "@std/assert";
import { latin1FromBytes } from "../../../../src/base/bytes.ts";
import { JSON_WHOLE_BYTES_MAX } from "../../../../src/base/limits.ts";
import type { TxnDocument, TxnOperation } from "../../../../src/client/txn.ts";
import { encodeBase64Url } from "../../../../src/base/base64url.ts";
import type { Entry, Outcome } from "./history.ts";
import { type HttpRequest, type HttpResponse, type HttpUser, JSON_BODY } from "./http_user.ts";
import type { KeyGroup } from "./key_group.ts";
import type { STYLES } from "./options.ts";
import {
  CONFLICT,
  observe,
  showRecord,
  succeeded,
  toErrorOutcome,
  toExistsRequest,
  toRequest,
  toTxnOutcome,
  type TxnRequest,
} from "./results.ts";

type Variant = (user: HttpUser, group: KeyGroup) => Promise<unknown>;

/** Whitespace that makes a node parse a JSON body incrementally. */
const PADDING = " ".repeat(JSON_WHOLE_BYTES_MAX);

/** Returns the path of a key's route, in either encoding and ready for further parameters. */
function toPath({ env }: HttpUser, key: string, suffix = ""): string {
  return env.random.chance(0.3)
    ? `/key${suffix}?key64=${encodeBase64Url(key)}&`
    : `/key/${encodeURIComponent(key)}${suffix}?`;
}

/** Sends and records a read. `decode` gets only the responses that have one of `statuses`. */
async function read(
  user: HttpUser,
  { history }: KeyGroup,
  requests: readonly TxnRequest[],
  http: Omit<HttpRequest, "method"> & { readonly method?: string },
  statuses: readonly number[],
  decode: (response: HttpResponse) => Outcome[],
): Promise<Entry[]> {
  const entries = requests.map((request) => history.begin(user.name, http.path, request));
  const response = await user.send({ method: "GET", ...http });
  const outcomes = response && statuses.includes(response.status) ? decode(response) : [];
  // The error response to HEAD has no body.
  if (response?.text && !statuses.includes(response.status)) {
    const problem = JSON.parse(response.text);
    toErrorOutcome(user.env, { ...problem, message: problem.detail });
  }
  entries.forEach((entry, i) => history.end(entry, outcomes[i] ?? "none"));
  return entries;
}

const head: Variant = (user, group) => {
  const key = group.key();
  const request = toExistsRequest(key);
  const http = { method: "HEAD", path: toPath(user, key) };
  return read(user, group, [request], http, [200, 404], ({ status, headers, text }) => {
    assertEquals(text, "");
    if (status === 404) return [CONFLICT];
    observe(group, request, key, { revision: parseInt(headers.get("etag")!.slice(1)) });
    return [succeeded()];
  });
};

const raw: Variant = (user, group) => {
  if (!group.hasOnlyStrings) return head(user, group);
  const key = group.key();
  const encoding = user.env.random.pick(["zstd", "gzip, zstd;q=0.5", "gzip", "zstd;q=0"]);
  const headers = { accept: "application/octet-stream", "accept-encoding": encoding };
  const http = { path: toPath(user, key), headers };
  return read(user, group, [toRequest({ op: "get", key })], http, [200, 404], (response) => {
    if (response.status === 404) return [succeeded(null)];
    const isCompressed = response.headers.get("content-encoding") === "zstd";
    assert(!isCompressed || /zstd$|0\.5$/.test(encoding), `zstd was sent despite ${encoding}`);
    const { bytes } = response;
    return [succeeded(latin1FromBytes(isCompressed ? zstdDecompressSync(bytes) : bytes))];
  });
};

const conditional: Variant = (user, group) => {
  const key = group.key();
  const { revision } = group.pickRevisions(key);
  if (revision === 0) return head(user, group);
  const document: TxnDocument = { if: [{ key, revision }], then: [], else: [{ op: "get", key }] };
  const tags = user.env.random.pick([`"${revision}"`, `"${2 ** 40}", W/"${revision}"`]);
  const http = { path: toPath(user, key), headers: { "if-none-match": tags } };
  return read(user, group, [{ kind: "txn", document }], http, [200, 304, 404], (response) => {
    if (response.status === 304) return [succeeded()];
    return [{ reply: [0, [showRecord(JSON.parse(response.text))]] }];
  });
};

/** Reads a state that includes every request that ended at least `maxStaleness` earlier. */
const bounded: Variant = async (user, group) => {
  const key = group.key();
  const boundMs = user.env.random.pick([30, 300]);
  const http = { path: `${toPath(user, key)}consistency=stale&maxStaleness=${boundMs}` };
  const [entry] = await read(user, group, [toRequest({ op: "get", key })], http, [200, 404], (
    { text },
  ) => [succeeded(showRecord(JSON.parse(text)))]);
  const oldestMs = user.env.hasDrift ? 0 : entry.call.timeMs - boundMs - 1;
  const orders = group.history.entries.map(({ return: end }) =>
    end !== undefined && end.timeMs < oldestMs ? end.order : 0
  );
  entry.call = { order: Math.max(...orders) + 0.5, timeMs: 0 };
};

/** Scans the group as a stream of lines. It counts as one read per key. */
const streamedScan: Variant = (user, group) => {
  const { allKeys, prefix } = group;
  const [keysOnly, reverse] = [user.env.random.chance(0.3), user.env.random.chance(0.3)];
  const requests = allKeys.map((key) =>
    keysOnly ? toExistsRequest(key) : toRequest({ op: "get", key })
  );
  const path = `/keys?prefix=${encodeURIComponent(prefix)}&keysOnly=${keysOnly}&reverse=${reverse}`;
  const http = { path, headers: { accept: "application/x-ndjson" } };
  return read(user, group, requests, http, [200], ({ text }) => {
    const records = text.trimEnd().split("\n").map((line) => JSON.parse(line));
    const { error, done, count, cursor } = records.pop();
    if (error !== undefined) {
      toErrorOutcome(user.env, { ...error, message: error.detail });
      return [];
    }
    const listed = records.map(({ key }) => key);
    const sorted = allKeys.filter((key) => listed.includes(key));
    assertEquals(
      [listed, done, count, cursor],
      [reverse ? sorted.reverse() : sorted, true, listed.length, null],
    );
    return allKeys.map((key) => {
      const record = records[listed.indexOf(key)] ?? null;
      if (!keysOnly) return succeeded(showRecord(record));
      assertEquals(record?.value, undefined);
      return record === null ? CONFLICT : succeeded();
    });
  });
};

/** Sends a write to a single-key route, with a condition and perhaps without forwarding. */
const conditionalWrite: Variant = (user, group) => {
  const { random } = user.env;
  const [key, value, ttl] = [group.key(), group.value(), group.ttlMs() / 1000];
  const increment = { by: random.int(5) - 1, min: -2, max: 5, beyond: "wrap" } as const;
  const touch = { ttl: random.pick([ttl, null]) };
  const [operation, method, suffix, body] = random.pick<[TxnOperation, string, string, string?]>([
    [{ op: "put", key, value }, "PUT", "", value],
    [{ op: "delete", key }, "DELETE", ""],
    [{ op: "touch", key, ...touch }, "POST", "/ttl", JSON.stringify(touch)],
    group.hasOnlyStrings
      ? [{ op: "increment", key, ...increment }, "POST", "/increment", JSON.stringify(increment)]
      : [{ op: "put", key, value }, "PUT", "", value],
  ]);
  const { revision } = group.pickRevisions(key);
  const guard = revision === 0 ? { key, exists: true } : { key, revision };
  const headers = {
    "if-match": revision === 0 ? "*" : `"${revision}"`,
    ...method === "POST" && JSON_BODY,
    ...random.chance(0.3) && { "pontoon-forward": random.pick(["never", "redirect"]) },
  };
  const request: TxnRequest = { kind: "txn", document: { if: [guard], then: [operation] } };
  const http = { method, path: toPath(user, key, suffix), headers, body };
  return user.call(group, [request], http, (status, document) => {
    if (status === 412) return [CONFLICT];
    if ("pontoon-forward" in headers && (status === 421 || status === 307)) return ["none"];
    if (status !== 200) return undefined;
    const { op } = operation;
    return [succeeded(op === "put" ? "replaced" : op === "increment" ? Number(document.value) : 1)];
  });
};

const largeTxn: Variant = (user, group) => {
  const request: TxnRequest = { kind: "txn", document: group.txns.txn() };
  const body = JSON.stringify(request.document, null, "\t") + PADDING;
  const http = { method: "POST", path: "/txn", headers: JSON_BODY, body };
  return user.call(
    group,
    [request],
    http,
    (status, result) => status === 200 ? [toTxnOutcome(group, request, result)] : undefined,
  );
};

/** Deletes a range of keys. The SDK would hide a partial failure by retrying. */
const clear: Variant = async (user, group) => {
  if (!user.env.random.chance(0.3)) return;
  const { keys, prefix } = group;
  const range = new URLSearchParams({ prefix, end: `${keys.at(-1)}~` });
  await user.call(
    group,
    keys.map((key) => ({
      kind: "clear",
      key,
    })),
    { method: "DELETE", path: `/keys?${range}` },
    (status) => status === 200 ? keys.map(() => ({ reply: "OK" })) : undefined,
  );
};

/** Returns invalid requests, most of which would overwrite or delete `key` if they were accepted. */
export function listMalformedRequests(key: string, cutAt: number): HttpRequest[] {
  const path = `/key/${encodeURIComponent(key)}`;
  const put = (query: string, headers = {}, body = "bad") => ({
    method: "PUT",
    path: path + query,
    headers,
    body,
  });
  const post = (path: string, body: unknown, headers: Record<string, string> = JSON_BODY) => ({
    method: "POST",
    path,
    headers,
    body: typeof body === "string" ? body : JSON.stringify(body),
  });
  const write = { op: "put", key, value: "bad" };
  const txn = JSON.stringify({ then: [write, { op: "put", key, json: [-1.5e30, true, null] }] });
  const invalidJson = [txn.slice(0, cutAt % txn.length), `${txn}]`, txn.replace("true", "tru")];
  const session = "0".repeat(32);
  const headers = [
    { "if-match": "7" },
    { "if-match": '"7-a"' },
    { "if-match": '"7", "8"' },
    { "if-none-match": '"7"' },
    { "if-match": "*", "if-none-match": "*" },
    { "if-unmodified-since": "Thu, 01 Jan 1970 00:00:00 GMT" },
    { "content-encoding": "gzip" },
    { "content-range": "bytes 0-2/9" },
    { "content-type": `text/${"x".repeat(255)}` },
    { "idempotency-key": "k".repeat(256) },
    { "pontoon-session": `${session};seq=0;ack=0` },
    { "pontoon-session": `${session};seq=1;ack=0`, "idempotency-key": "k" },
    { "pontoon-timeout-ms": "0" },
    { "pontoon-forward": "sometimes" },
    JSON_BODY,
  ];
  const operations = [
    { op: "rename", key },
    { op: "put", key },
    { op: "put", key: "", value: "" },
    { op: "put", key, key64: "YQ", value: "" },
    { op: "put", key, value: "", json: 1 },
    { op: "put", key, value: "*", encoding: "base64" },
    { op: "put", key, value: "\ud800" },
    { op: "put", key, value: "{", contentType: "application/json" },
    { op: "put", key, value: "", ttl: -1 },
    { op: "put", key, value: "", ttl: 1, keepTtl: true },
    { op: "delete", key, unknown: 1 },
    { op: "increment", key, min: 2, max: 1 },
    { op: "increment", key, by: 0.5 },
    { op: "splice", key, offset: -1, value: "" },
    { op: "deleteRange", start: "a" },
  ];
  const range = `prefix=${encodeURIComponent(key)}`;
  return [
    ...["?ttl=0", "?ttl=x", "?ttl=1&ttl=2", "?tll=1", "%ff", "%"].map((one) => put(one)),
    ...headers.map((one) => put("", one)),
    put("", JSON_BODY, `[1,${PADDING}01]`),
    put("", JSON_BODY, "[".repeat(600) + "]".repeat(600)),
    ...invalidJson.flatMap((text) => [post("/txn", text), post("/txn", PADDING + text)]),
    ...operations.map((operation) => post("/txn", { then: [write, operation] })),
    post("/txn", { if: [{ key, op: "~", revision: 1 }], then: [write], else: [write] }),
    post("/txn", { then: [write], otherwise: [] }),
    post("/txn", txn, { "content-type": "text/plain" }),
    post("/txn", txn, { ...JSON_BODY, "if-match": "*" }),
    post("/batch", { operations: write }),
    post("/calls", { calls: 1 }),
    post(`${path}/ttl`, { ttl: "1" }),
    post(`${path}/increment`, { by: "x" }),
    post(`${path}/items`, ["bad"], { "content-type": "application/x-redis-list+json" }),
    post(`${path}/items`, ["bad"], { ...JSON_BODY, "if-none-match": "*" }),
    { method: "PATCH", path, body: "bad" },
    { method: "DELETE", path: `${path}?force=true` },
    { method: "DELETE", path: `/keys?${range}&limit=1` },
    { method: "DELETE", path: "/keys" },
    { method: "DELETE", path: "/keys?prefix=" },
    ...["limit=0", "cursor=x", "countOnly&keysOnly", "reverse=2", "maxStaleness=1", "snapshot=x"]
      .map((query) => ({ method: "GET", path: `/keys?${range}&${query}` })),
    ...["after=x", "key=a", "until=later", "keysOnly", "name=*"]
      .map((query) => ({ method: "GET", path: `/watch?${range}&${query}` })),
    ...["limit=0", "after=x", "consistency=weak", "consistency=stale&maxStaleness=-1"]
      .map((query) => ({ method: "GET", path: `${path}?${query}` })),
    { method: "GET", path: "/key?key64=YR" },
  ];
}

/** Sends invalid requests. The history omits them, so any effect makes it fail the check. */
const malformed: Variant = async (user, group) => {
  const { random, onError } = user.env;
  const all = listMalformedRequests(group.key(), random.int(1000));
  for (let i = 0; i < 3; i++) {
    const request = random.pick(all);
    const response = await user.send(request);
    if (response === undefined) return;
    const { status, outcome, code, detail } = JSON.parse(response.text);
    if (response.status === 503) return onError(`${code} (${status}): ${detail}`);
    assert(
      status === response.status && status >= 400 && status < 500 && outcome === "none",
      `${JSON.stringify(request).replace(PADDING, " ")} got ${response.status} ${response.text}`,
    );
  }
};

const VARIANTS: Readonly<Record<typeof STYLES.httpVariants[number], readonly Variant[]>> = {
  "http-read": [head, raw, raw, conditional, bounded, streamedScan],
  "http-write": [conditionalWrite, conditionalWrite, conditionalWrite, largeTxn],
  "http-malformed": [malformed],
  "http-clear": [clear],
};

export function runHttpVariant(
  user: HttpUser,
  style: keyof typeof VARIANTS,
  group: KeyGroup,
): Promise<unknown> {
  return user.env.random.pick(VARIANTS[style])(user, group);
}
