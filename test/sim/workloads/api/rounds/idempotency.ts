// Checks idempotency keys with generated requests. Routes, arguments and keys come from small pools,
// so that they collide within and between tokens. A key that its token has used replays the same
// request and rejects every other one. A key of another token has no effect.

import { assert, assertEquals } from "@std/assert";
import { countWaiver } from "../../../checks/tally.ts";
import { connectSdk } from "../environment.ts";
import { type HttpRequest, JSON_BODY } from "../http_user.ts";
import { NodeClient, type Round } from "./round.ts";

type Arguments = Readonly<Record<string, unknown>>;

interface Template {
  /** The values of each argument. Any difference must change the request's fingerprint. */
  readonly pools: Readonly<Record<string, readonly unknown[]>>;
  /** Name for the templates whose keys are stored in the same partition, and so can collide. */
  readonly home: string;
  /** Builds the request of the round `name`. */
  build(name: string, args: Arguments): HttpRequest;
}

const FIRST_REQUESTS = 3;
const LAST_REQUESTS = 10;
/** Number of further requests with each idempotency key. */
const REUSES = 4;

const key = ["a", "b"];
const ttl = [undefined, 1000, 2000];
const value = ["1", "2"];
const condition = [{}, { "if-match": "*" }, { "if-match": '"1"' }, { "if-match": '"2"' }];

function toPath(name: string, { key }: Arguments, suffix = ""): string {
  return `/key/${encodeURIComponent(`{${name}}${key}`)}${suffix}`;
}

function toQuery({ ttl }: Arguments): string {
  return ttl === undefined ? "" : `?ttl=${ttl}`;
}

function post(path: string, document: unknown, headers: unknown = {}): HttpRequest {
  const all = { ...JSON_BODY, ...headers as object };
  return { method: "POST", path, headers: all, body: JSON.stringify(document) };
}

const TEMPLATES: readonly Template[] = [{
  pools: {
    key,
    ttl,
    value,
    condition: [...condition, { "if-none-match": "*" }],
    type: ["text/plain", "application/json"],
  },
  home: "tag",
  build: (name, args) => ({
    method: "PUT",
    path: toPath(name, args) + toQuery(args),
    headers: { ...args.condition as object, "content-type": `${args.type}` },
    body: `${args.value}`,
  }),
}, {
  pools: { key, condition },
  home: "tag",
  build: (name, args) => ({
    method: "DELETE",
    path: toPath(name, args),
    headers: { ...args.condition as object },
  }),
}, {
  pools: { key, condition, ttl },
  home: "tag",
  build: (name, args) =>
    post(toPath(name, args, "/ttl"), { ttl: args.ttl ?? null }, args.condition),
}, {
  pools: {
    key,
    condition,
    by: [1, 2],
    max: [undefined, 1000],
    min: [undefined, -1000],
    initial: [undefined, 1],
    beyond: [undefined, "clamp", "wrap"],
    ttl: [...ttl, null],
  },
  home: "tag",
  build: (name, { key, condition, ...fields }) =>
    post(toPath(name, { key }, "/increment"), fields, condition),
}, {
  pools: { key: ["list-a", "list-b"], ttl, value },
  home: "tag",
  build: (name, args) =>
    post(toPath(name, args, "/items") + toQuery(args), [args.value], {
      "content-type": "application/x-redis-list+json",
      "if-none-match": "*",
    }),
}, {
  pools: {
    key,
    ttl,
    value,
    only: [undefined, "present", "absent"],
    exists: [true, false],
    otherwise: key,
  },
  home: "tag",
  build: (name, { key, exists, otherwise, ...args }) =>
    post("/txn", {
      if: [{ key: `{${name}}a`, exists }],
      then: [{ op: "put", key: `{${name}}${key}`, ...args }],
      else: [{ op: "delete", key: `{${name}}${otherwise}` }],
    }),
}, {
  pools: { start: ["", "a"], end: ["b", "c"] },
  home: "tag",
  build(name, { start, end }) {
    const [prefix, from, to] = ["", start, end].map((one) =>
      encodeURIComponent(`{${name}}/${one}`)
    );
    return { method: "DELETE", path: `/keys?prefix=${prefix}&start=${from}&end=${to}` };
  },
}, {
  pools: { ttl, value },
  home: "spread",
  build: (name, args) =>
    post("/txn", {
      then: [..."abcd"].map((key) => ({ op: "put", key: `${name}/${key}`, ...args })),
    }),
}, {
  pools: { key, ttl, value, ifRevision: [undefined, 0, 1] },
  home: "batch",
  build: (name, { key, ...args }) =>
    post("/batch", { operations: [{ op: "put", key: `{${name}}${key}`, ...args }] }),
}, {
  pools: { limit: [50, 60], window: [1000, 2000], cost: [1, 2] },
  home: "rate",
  build: (name, args) => post("/rate-limit", { name, ...args }),
}];

/** Sends a request, and returns the status of its write and whether that was a replay. */
async function send(client: NodeClient, request: HttpRequest, idempotencyKey: string) {
  const headers = { ...request.headers, "idempotency-key": idempotencyKey };
  const response = await client.send({ ...request, headers }, 200, 201, 404, 412, 422);
  if (request.path !== "/batch") {
    return { status: response.status, isReplay: response.headers.has("pontoon-replayed") };
  }
  const [{ status, replayed = false, problem }] = JSON.parse(response.text).results;
  if (status === 429 || status >= 500) client.fail(problem);
  return { status, isReplay: replayed };
}

/** Attempts of one order, each with its own ID, charge once under the order's name. */
async function checkRepeatedOrder({ env, name }: Round): Promise<void> {
  // An earlier client may not know the current feature level yet.
  await using kv = await connectSdk(env);
  if (kv === undefined) return;
  const place = (id: number) =>
    kv.atomic().set(`${name}/order/${id}`, id).increment(`${name}/charged`)
      .commit({ idempotencyKey: name });
  const attempts = await Promise.allSettled([1, 2, 3].map(place));
  const charged = Number((await kv.get(`${name}/charged`)).value);
  assert(charged <= 1, `${name} was charged ${charged} times`);
  for (const attempt of attempts) {
    if ("reason" in attempt && attempt.reason.code !== "idempotency-key-reused") {
      throw attempt.reason;
    }
  }
  assertEquals([charged, await kv.count(`${name}/order/`)], [1, 1]);
}

export async function checkIdempotency(round: Round): Promise<void> {
  const { env, env: { random }, name, isLast } = round;
  if (env.hasClockFaults) return countWaiver("expiry beside two wrong clocks");
  await checkRepeatedOrder(round);
  const owners = await (await NodeClient.find(round)).requiresTokens()
    ? ["root", "peer"]
    : ["root"];
  /** The first request with each token and key, and its status. */
  const used = new Map<string, { readonly text: string; readonly status: number }>();
  for (let i = 0; i < (isLast ? LAST_REQUESTS : FIRST_REQUESTS); i++) {
    const { pools, home, build } = random.pick(TEMPLATES);
    const names = Object.keys(pools);
    const base = Object.fromEntries(names.map((one) => [one, random.pick(pools[one])]));
    // The key of an earlier request makes two routes collide.
    const idempotencyKey = `${name}/${home}/${random.chance(0.2) ? random.int(i + 1) : i}`;
    for (let reuse = 0; reuse <= REUSES; reuse++) {
      const varied = random.pick(names);
      const change = reuse > 0 && random.chance(0.7) && { [varied]: random.pick(pools[varied]) };
      const request = build(name, { ...base, ...change });
      const [owner, text] = [random.pick(owners), JSON.stringify(request)];
      const { node } = await NodeClient.find(round);
      const client = new NodeClient(round, node, owner);
      const { status, isReplay } = await send(client, request, idempotencyKey);
      const first = used.get(`${owner} ${idempotencyKey}`);
      const what = `${text} as ${owner} with the key ${idempotencyKey}, after ${first?.text}`;
      if (first === undefined) {
        assert(status !== 422, `an unused key was rejected: ${what}`);
        // A node that retries for its client may get a replay.
        assert(!isReplay || env.waives("a first request is no replay"), `a replay: ${what}`);
        used.set(`${owner} ${idempotencyKey}`, { text, status });
      } else if (first.text === text) assertEquals([status, isReplay], [first.status, true], what);
      else assertEquals(status, 422, what);
    }
  }
}
