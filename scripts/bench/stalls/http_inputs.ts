// The most expensive inputs of every HTTP route.

import { PACKED_PUTS_TYPE, writePackedPut } from "../../../src/backup/packed_puts.ts";
import { BytesWriter } from "../../../src/base/codec.ts";
import { PACKED_PUTS_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { ROUTES } from "../../../src/http/routes.ts";

const MiB = 1024 * 1024;

export interface HttpInput {
  readonly label: string;
  /** The path and the query. */
  readonly target: string;
  /** Builds the body for a size, which the benchmark lowers until the node accepts the request. */
  readonly body?: (size: number) => string | Uint8Array<ArrayBuffer>;
  readonly largestSize?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /** Fixtures of redis_inputs.ts. */
  readonly fixtures?: readonly string[];
}

function list(size: number, element: (i: number) => string): string {
  return `[${Array.from({ length: size }, (_, i) => element(i)).join()}]`;
}

/** The JSON that is slowest to parse for its length. */
function emptyLists(size: number): string {
  return `[${"[],".repeat(size)}[]]`;
}

function get(target: string, ...fixtures: string[]): HttpInput {
  return { label: target, target, fixtures };
}

function post(
  target: string,
  label: string,
  largestSize: number,
  body: HttpInput["body"],
  more: Partial<HttpInput> = {},
): HttpInput {
  return { label: `${target}: ${label}`, target, largestSize, body, ...more };
}

function operations(target: string, member: string): HttpInput[] {
  const body = (element: (i: number) => string) => (size: number) =>
    `{"${member}":${list(size, element)}}`;
  return [
    post(
      target,
      "puts",
      1000,
      body((i) => `{"op":"put","key":"n${i}","value":"${"v".repeat(8000)}"}`),
    ),
    post(target, "gets", 100, body(() => '{"op":"get","key":"@zeros"}'), { fixtures: ["zeros"] }),
    post(target, "gets of a structure", 20, body(() => '{"op":"get","key":"@ids"}'), {
      fixtures: ["ids"],
    }),
    post(
      target,
      "JSON",
      2_000_000,
      (size) => body(() => `{"op":"put","key":"out","json":${emptyLists(size)}}`)(1),
    ),
  ];
}

function comparisons(
  label: string,
  largestSize: number,
  element: (i: number) => string,
  ...fixtures: string[]
): HttpInput {
  return post("/txn", label, largestSize, (size) => `{"if":${list(size, element)}}`, { fixtures });
}

function calls(label: string, call: string, ...fixtures: string[]): HttpInput {
  const largestSize = Math.floor(4 * MiB / (call.length + 1)) - 10;
  return post("/calls", label, largestSize, (size) => `{"calls":${list(size, () => call)}}`, {
    fixtures,
  });
}

/** Encodes a length-delimited protobuf field of less than 128 bytes. */
function field(number: number, ...bytes: number[]): number[] {
  return [number << 3 | 2, bytes.length, ...bytes];
}

function denoKv(action: string, element: (i: number) => number[]): HttpInput[] {
  const body = (size: number) =>
    Uint8Array.from(Array.from({ length: size }, (_, i) => element(i)).flat());
  const headers = { "content-type": "application/x-protobuf", "x-denokv-version": "3" };
  return [post(`/kv/db/${action}`, "many fields", 50_000, body, { headers })];
}

function denoKvKey(i: number): number[] {
  return [2, ...new TextEncoder().encode(String(i)), 0];
}

/** A route that takes a small document. It also gets the generated malformed bodies. */
function document(target: string, members: object): HttpInput[] {
  return [post(target, "a valid document", 1, () => JSON.stringify(members))];
}

function coordination(kind: string): Record<string, HttpInput[]> {
  const held = { name: "n", token: 1 };
  return {
    [`POST /${kind}`]: [
      post(
        `/${kind}`,
        "a JSON value",
        2_000_000,
        (size) => `{"name":"n${size}","ttl":1,"value":${emptyLists(size)}}`,
      ),
    ],
    [`POST /${kind}/renew`]: document(`/${kind}/renew`, held),
    [`POST /${kind}/wait`]: document(`/${kind}/wait`, { ...held, wait: 0 }),
    [`POST /${kind}/release`]: document(`/${kind}/release`, held),
    [`POST /${kind}/holder`]: document(`/${kind}/holder`, { name: "n" }),
  };
}

function items(
  kind: string,
  label: string,
  largestSize: number,
  body: (size: number) => string,
): HttpInput {
  const headers = { "content-type": `application/x-redis-${kind}+json`, "if-none-match": "*" };
  return post("/key/out/items", label, largestSize, body, { headers });
}

const PARTITION = "/cluster/partitions/1";

/** Administrative requests name an unknown member, so that they move no leader on purpose. */
const INPUTS: Readonly<Record<string, readonly HttpInput[]>> = {
  "GET /key/{key}": [
    get("/key/%40zeros", "zeros"),
    get("/key/%40zset", "zset"),
    get("/key/%40ids", "ids"),
    get("/key/%40stream?limit=10000", "stream"),
  ],
  "HEAD /key/{key}": [get("/key/%40zeros", "zeros")],
  "PUT /key/{key}": [post("/key/out", "JSON", 2_790_000, emptyLists)],
  "DELETE /key/{key}": [get("/key/%40ones", "ones")],
  "POST /key/{key}/increment": document("/key/out/increment", { by: 1 }),
  "POST /key/{key}/items": [
    items("zset", "members", 200_000, (size) => list(size, (i) => `["${i}",${i * 7919 % size}]`)),
    items("set", "empty lists", 1_390_000, emptyLists),
  ],
  "POST /key/{key}/ttl": document("/key/out/ttl", { ttl: 1000 }),
  "GET /keys": [
    get("/keys?limit=10000", "keys", "zeros", "zset"),
    get("/keys?countOnly", "keys"),
    { ...get("/keys?prefix=k", "keys"), headers: { accept: "application/x-ndjson" } },
    get("/keys?prefix=z", "compressed"),
  ],
  "DELETE /keys": [get("/keys?prefix=k", "keys")],
  "POST /keys/moment": [post("/keys/moment?partition=1", "one partition", 1, () => "")],
  "DELETE /keys/moment": [get("/keys/moment?moment=none")],
  "GET /watch": [get("/watch?prefix=")],
  "POST /watch": [get("/watch?stream=none&name=n&prefix=")],
  "DELETE /watch": [get("/watch?stream=none&name=n")],
  "POST /txn": [
    ...operations("/txn", "then"),
    comparisons("revisions", 5100, (i) => `{"key":"n${i}","revision":0}`),
    comparisons("values", 5100, (i) => `{"key":"n${i}","op":"!=","value":""}`),
    comparisons("orderings", 16, () => '{"key":"@zeros","op":">","value":""}', "zeros"),
    comparisons("leases", 5100, (i) => `{"key":"n${i}","lease":1}`),
    comparisons("malformed comparisons", 5100, () => '{"x":0}'),
    comparisons("ranges", 32, (i) => `{"start":"k${i}","end":"l","others":false}`, "keys"),
  ],
  "POST /batch": operations("/batch", "operations"),
  "POST /calls": [
    calls("malformed calls", "0"),
    calls("empty lists", "[]"),
    calls("reads", '["GET","/key/%40number",9000]', "number"),
    calls("requests", '["GET","/health/live",9000]'),
    post(
      "/calls",
      "large reads",
      1,
      () => `{"calls":${list(1000, () => '["GET","/key/%40medium",9000]')}}`,
      { fixtures: ["medium"] },
    ),
  ],
  ...coordination("lock"),
  ...coordination("election"),
  "POST /rate-limit": document("/rate-limit", { name: "n", limit: 1, window: 1 }),
  "POST /queue/time": document("/queue/time", { name: "n" }),
  "POST /kv/{database}": document("/kv/db", { supportedVersions: [3] }),
  "POST /kv/{database}/snapshot_read": denoKv(
    "snapshot_read",
    () => field(1, ...field(1, 0), ...field(2, 255), 24, 100),
  ),
  "POST /kv/{database}/atomic_write": denoKv(
    "atomic_write",
    (i) => field(2, ...field(1, ...denoKvKey(i)), ...field(2, ...field(1, 1), 16, 3), 24, 1),
  ),
  "POST /kv/{database}/watch": denoKv("watch", (i) => field(1, ...field(1, ...denoKvKey(i)))),
  "GET /cluster/edges": [get("/cluster/edges", "keys")],
  "GET /cluster/hash": [get("/cluster/hash", "keys")],
  "POST /cluster/members": document("/cluster/members", { action: "drain", node: "none" }),
  "POST /cluster/edges/forget": document("/cluster/edges/forget", { name: "shop" }),
  "POST /cluster/hot": document("/cluster/hot", { durationMs: 1 }),
  "POST /cluster/level": document("/cluster/level", { action: "raise" }),
  "POST /cluster/leaders": document("/cluster/leaders", { placement: "auto" }),
  "POST /cluster/caches": document("/cluster/caches", { prefix: "a/", policy: null }),
  "POST /cluster/revisions": document("/cluster/revisions", { floor: 1 }),
  "POST /cluster/replicas": document("/cluster/replicas", { copies: 3 }),
  "POST /cluster/transfer": document("/cluster/transfer", { partition: 1, to: "none" }),
  "POST /cluster/partitions/{partition}/move": document(`${PARTITION}/move`, {
    from: "none",
    to: "none",
  }),
  "POST /cluster/partitions/{partition}/transfer": document(`${PARTITION}/transfer`, {
    to: "none",
  }),
  "POST /cluster/partitions/{partition}/zone": document(`${PARTITION}/zone`, {
    preferredZone: null,
  }),
  "POST /cluster/partitions/{partition}/abandon": document(`${PARTITION}/abandon`, {}),
  "GET /cluster/partitions/{partition}/copy": [get(`${PARTITION}/copy`, "keys")],
  "GET /cluster/partitions/{partition}/changes": [get(`${PARTITION}/changes?after=1`, "keys")],
  "POST /batch/puts": [
    post("/batch/puts", "one JSON value", PACKED_PUTS_SIZE_BYTES_MAX, packJsonPut, {
      headers: { "content-type": PACKED_PUTS_TYPE },
    }),
  ],
  "POST /cluster/edits": [
    post(
      "/cluster/edits?key64=YQ&type=a%2Fb&since=1",
      "an absent key",
      8 * MiB,
      (size) => new Uint8Array(size),
      {
        headers: { "content-type": "application/vnd.pontoon.edits" },
      },
    ),
  ],
  "GET /metrics": [get("/metrics?partitions=true")],
  ...Object.fromEntries(
    "/cluster /cluster/status /cluster/settings /cluster/moment /health /health/live /health/ready /health/stoppable /dashboard/events / /docs /openapi.json"
      .split(" ").map((path) => [`GET ${path}`, [get(path)]]),
  ),
};

/** Returns the inputs by `METHOD /path`. Throws if a route of the table has none. */
export function httpInputs(): Map<string, readonly HttpInput[]> {
  return new Map(ROUTES.map(({ method, path }) => {
    const name = `${method} ${path}`;
    const inputs = INPUTS[name];
    if (inputs === undefined) throw new Error(`Cannot measure ${name}: add it to http_inputs.ts`);
    if (method !== "POST") return [name, inputs];
    const { target } = inputs[0];
    const malformed = [
      post(target, "deep nesting", 1, () => `{"a":${"[".repeat(20_000)}${"]".repeat(20_000)}}`),
      post(target, "1 MiB of empty lists", 1, () => `{"a":[${emptyLists(340_000)}]}`),
    ];
    return [name, [...inputs, ...malformed]];
  }));
}

function packJsonPut(sizeBytes: number): Uint8Array<ArrayBuffer> {
  const writer = new BytesWriter();
  const value = `[${"0,".repeat(Math.max(0, Math.floor(sizeBytes / 2) - 32))}0]`;
  const contentType = "application/json";
  writePackedPut(writer, { kind: "put", key: "a", expiry: { kind: "none" }, contentType, value });
  return writer.take();
}
