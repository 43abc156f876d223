// Sends a request for every HTTP route and transaction operation with tokens that lack the prefix or
// the role. Nothing may be disclosed, and nothing may change.

import { assert, assertEquals } from "@std/assert";
import { ROUTES } from "../../src/http/routes.ts";
import { OPERATIONS } from "../../src/http/txn/operations.ts";
import { PARTITION } from "../http/fake_node.ts";
import { DENO_KV, GuardedNode, RW } from "./harness.ts";
import { packPuts } from "../support/packed_puts.ts";

const TOKENS = {
  foreign: { roles: RW, prefixes: ["{v}own/", "own/", "{deno/own}", "{lock/own}"] },
  viewer: {
    roles: RW,
    prefixes: ["{v}own/", "own/"],
    readPrefixes: ["{v}", "v", "far", "{deno/v}"],
  },
  reader: { roles: ["read"] },
  writer: { roles: ["write"] },
  admin: { roles: ["admin"] },
};

type Case = readonly [method: string, target: string, body?: unknown];

const key = "{v}k";
const KEY_PATH = `/key/${encodeURIComponent(key)}`;
const PREFIX = encodeURIComponent("{v}");
/** The revision of the first write, which grants a lease, and of the two that follow it. */
const [LEASE, LOCK, ELECTION] = [1, 2, 3];

const OPERATION_CASES = [
  { op: "get", key },
  { op: "put", key, value: "x" },
  { op: "put", key, value: "x", previous: true },
  { op: "putStamped", prefix: "{v}", value: "x" },
  { op: "move", key: "{v}own/x", from: key },
  { op: "delete", key },
  { op: "delete", key, previous: true },
  { op: "increment", key: "{v}n" },
  ...["sum", "min", "max"].map((op) => ({ op, key: "{v}u", by: 1 })),
  { op: "append", key, value: "x" },
  { op: "splice", key, offset: 0, value: "x" },
  { op: "touch", key, ttl: 9 },
  { op: "grant", key, ttl: 9 },
  { op: "renew", key, lease: LEASE },
  { op: "drop", key, lease: LEASE },
  { op: "deleteRange", start: "{v}a", end: "{v}own/z" },
];

/** Requests for data outside the prefixes of `foreign`. */
const WITH_KEYS: readonly Case[] = [
  ["GET", KEY_PATH],
  ["GET", `${KEY_PATH}?consistency=stale`],
  ["HEAD", KEY_PATH],
  ["PUT", KEY_PATH, 1],
  ["DELETE", KEY_PATH],
  ["POST", `/key/${PREFIX}n/increment`, {}],
  ["POST", `/key/${PREFIX}list/items`, ["x"]],
  ["POST", `${KEY_PATH}/ttl`, { ttl: 9 }],
  ["GET", "/keys"],
  ["GET", "/keys?countOnly"],
  ["GET", `/keys?prefix=${PREFIX}&moment=new`],
  ["DELETE", "/keys/moment?moment=$MOMENT"],
  ["GET", "/keys?start=own/"],
  ["GET", "/keys?end=own0&reverse"],
  ["DELETE", `/keys?prefix=${PREFIX}`],
  ["DELETE", "/keys?start=own/"],
  ["GET", `/watch?prefix=${PREFIX}`],
  ["GET", `/watch?key=${PREFIX}k&after=$CURSOR`],
  ["GET", "/watch?prefix=&after=$CURSOR&until=now"],
  ["POST", `/watch?stream=$STREAM&name=added&prefix=${PREFIX}`],
  ...OPERATION_CASES.map((operation): Case => ["POST", "/txn", { then: [operation] }]),
  ...OPERATION_CASES.map((operation): Case => [
    "POST",
    "/txn",
    { if: [{ key: "{v}own/x", exists: true }], else: [operation] },
  ]),
  ["POST", "/txn", { snapshot: "$MOMENT", then: [{ op: "get", key }] }],
  ["POST", "/txn", { if: [{ key, op: "=", value: "guess" }] }],
  ["POST", "/txn", { if: [{ prefix: "{v}", exists: true }] }],
  ["POST", "/txn", { if: [{ key, lease: LEASE }] }],
  ["POST", "/txn", { then: [{ op: "get", key }, { op: "get", key: "far" }] }],
  ["POST", "/txn", {
    then: [{ op: "delete", key: "{v}SECRET-name" }, { op: "delete", key: "far" }],
  }],
  ["POST", "/batch/puts", packPuts({ key })],
  ["POST", "/batch/puts", packPuts({ key: "own/a" }, { key })],
  ["POST", "/batch", { operations: [{ op: "get", key }, { op: "get", key: "{v}n" }] }],
  ["POST", "/batch", { operations: [{ op: "put", key, value: "x" }, { op: "delete", key }] }],
  ["POST", "/calls", { calls: [["GET", KEY_PATH, 100]] }],
  ["POST", "/calls", { session: "0".repeat(32), calls: [["PUT", KEY_PATH, 100, 1, 0, "x"]] }],
  ...Object.entries({ lock: LOCK, election: ELECTION }).flatMap(([kind, token]): Case[] => [
    ["POST", `/${kind}`, { name: "free" }],
    ["POST", `/${kind}/renew`, { name: "v", token }],
    ["POST", `/${kind}/wait`, { name: "v", token }],
    ["POST", `/${kind}/release`, { name: "v", token }],
    ["POST", `/${kind}/holder`, { name: "v" }],
  ]),
  ["POST", "/rate-limit", { name: "v", limit: 9, window: 9 }],
  ["POST", "/queue/time", { name: "v" }],
  ["POST", "/kv/v/snapshot_read", DENO_KV.read],
  ["POST", "/kv/v/atomic_write", DENO_KV.set("x")],
  ["POST", "/kv/v/watch", DENO_KV.watch],
  ["POST", "/kv/new", { supportedVersions: [3] }],
  ["GET", `/cluster/partitions/${PARTITION}/copy`],
  ["GET", `/cluster/partitions/${PARTITION}/changes?after=0`],
  ["GET", "/cluster/moment"],
  ["GET", "/cluster/edges"],
  ["POST", "/cluster/revisions", { floor: 1000 }],
];

/** Requests that name no key. Their responses may describe the cluster, but not its data. */
const WITHOUT_KEYS: readonly Case[] = [
  ["DELETE", "/watch?stream=$STREAM&name=first"],
  ["POST", "/keys/moment"],
  ...[
    "/cluster",
    "/cluster/status",
    "/cluster/hash",
    "/metrics",
    "/dashboard/events",
    "/",
    "/docs",
    "/openapi.json",
  ]
    .map((path): Case => ["GET", path]),
  ["GET", "/health"],
  ...["live", "ready", "stoppable"].map((probe): Case => ["GET", `/health/${probe}`]),
];

const FOR_ADMINS: readonly Case[] = [
  ["POST", "/cluster/members", { action: "drain", node: "n2" }],
  ["POST", "/cluster/level", { action: "raise" }],
  ["POST", "/cluster/leaders", { placement: "auto" }],
  ["POST", "/cluster/caches", { prefix: "", policy: "allkeys-lru" }],
  ["POST", "/cluster/edits?key64=YQ&type=a%2Fb&since=1", {}],
  ["POST", "/cluster/replicas", { copies: 5 }],
  ["POST", "/cluster/transfer", { partition: PARTITION, to: "n2" }],
  ["POST", `/cluster/partitions/${PARTITION}/move`, { from: "n1", to: "n2" }],
  ["POST", `/cluster/partitions/${PARTITION}/transfer`, { to: "n2" }],
  ["POST", `/cluster/partitions/${PARTITION}/zone`, { preferredZone: "a" }],
  ["POST", `/cluster/partitions/${PARTITION}/abandon`, {}],
  ["POST", "/cluster/hot", {}],
  ["POST", "/cluster/edges/forget", { name: "shop" }],
  ["GET", "/cluster/settings"],
];

/** Reads a body to its end, or the first chunks of a stream that has none. */
async function readBody(response: Response, isEndless: boolean): Promise<string> {
  if (!isEndless || !response.ok || response.body === null) return await response.text();
  const reader = response.body.getReader();
  const { value } = await reader.read();
  await reader.cancel();
  return new TextDecoder().decode(value);
}

/** A node with the owner's data and a shared watch stream of the owner's. */
async function openWorld() {
  const node = await GuardedNode.open(TOKENS);
  const seed = async (...request: Case) => {
    const response = await node.fetch("owner", ...request);
    assert(response.ok, `${request}`);
    return await response.text();
  };
  const { watchCursor } = JSON.parse(await seed("GET", "/keys"));
  await seed("POST", "/txn", {
    then: [
      { op: "grant", key, ttl: 99 },
      { op: "put", key, value: "SECRET", lease: "new" },
      { op: "put", key: "{v}SECRET-name", value: "1" },
    ],
  });
  await seed("POST", "/lock", { name: "v", value: "SECRET" });
  await seed("POST", "/election", { name: "v", value: "SECRET" });
  await seed("POST", "/kv/v/atomic_write", DENO_KV.set("SECRET"));
  const { moment } = JSON.parse(await seed("GET", "/keys?moment=new&limit=1"));
  const stream = await node.fetch("owner", "GET", "/watch?prefix=quiet/&name=first");

  const send = async (token: string, [method, target, body]: Case, skipsAdmission = false) => {
    const url = target.replace("$CURSOR", watchCursor).replace("$MOMENT", moment)
      .replace("$STREAM", stream.headers.get("pontoon-stream")!);
    if ((body as { snapshot?: string })?.snapshot) body = { ...body!, snapshot: moment };
    const response = await node.fetch(token, method, url, body, { skipsAdmission });
    const isEndless = /watch|events/.test(target) && !target.includes("until");
    const text = await readBody(response, isEndless);
    // `/batch` and `/calls` return a status for each item.
    const inner = /^\/(batch|calls)/.test(target) ? /"status":(\d+)/.exec(text)?.[1] : undefined;
    return { status: Number(inner ?? response.status), text };
  };
  const state = async () => {
    const { changes, moves, handOvers, zones, raises, copies, abandoned } = node.redis.node;
    const administered = [changes, moves, handOvers, zones, raises, copies, abandoned];
    const isPinned = node.redis.node.pinnedViews.pinned.includes(moment);
    const watchers = /^pontoon_watchers.*/m.exec(await seed("GET", "/metrics"))![0];
    return `${await node.dump()} ${JSON.stringify(administered)} ${watchers} ${isPinned}`;
  };
  const close = async () => {
    await stream.body!.cancel();
    await node[Symbol.asyncDispose]();
  };
  return { send, state, [Symbol.asyncDispose]: close };
}

function describe([method, target, body]: Case): string {
  return `${method} ${target} ${body instanceof Uint8Array ? "" : JSON.stringify(body) ?? ""}`;
}

Deno.test("every route and every transaction operation has a case", () => {
  const cases = [...WITH_KEYS, ...WITHOUT_KEYS, ...FOR_ADMINS];
  const routes = ROUTES.filter(({ method, path }) => {
    const pattern = new RegExp(`^${path.replace(/\{\w+\}/g, "[^/]+")}$`);
    return !cases.some((one) => one[0] === method && pattern.test(one[1].split("?")[0]));
  });
  assertEquals(routes.map(({ method, path }) => `${method} ${path}`), []);
  const operations = OPERATIONS.map(({ schema }) => schema.shape.op.value);
  assertEquals(operations.filter((op) => !OPERATION_CASES.some((one) => one.op === op)), []);
});

Deno.test("the cases are valid requests for a token that has all rights", async () => {
  const invalid = [];
  for (const request of [...WITH_KEYS, ...WITHOUT_KEYS, ...FOR_ADMINS]) {
    await using world = await openWorld();
    const { status, text } = await world.send("owner", request);
    if (status >= 300) invalid.push(`${describe(request)}: ${text}`);
  }
  assertEquals(invalid, []);
});

for (const skipsAdmission of [false, true]) {
  const suffix = skipsAdmission ? ", even if routes declare no keys and no roles" : "";

  Deno.test(`a token for other keys, or without a role for keys, is denied${suffix}`, async () => {
    await using world = await openWorld();
    const before = await world.state();
    const faults = [];
    for (const token of ["foreign", "admin"]) {
      for (const request of WITH_KEYS) {
        const { status, text } = await world.send(token, request, skipsAdmission);
        const isDenied = status === 403 || status === 404 && request[1].includes("$STREAM");
        if (!isDenied || text.includes("SECRET")) {
          faults.push(`${token}: ${describe(request)}: ${text}`);
        }
        assertEquals(await world.state(), before, `${token}: ${describe(request)}`);
      }
    }
    assertEquals(faults, []);
  });

  Deno.test(`a read-only prefix allows reads of its keys and nothing else${suffix}`, async () => {
    await using world = await openWorld();
    const before = await world.state();
    const allowed = [];
    for (const request of WITH_KEYS.filter(([, target]) => !target.includes("$STREAM"))) {
      const { status, text } = await world.send("viewer", request, skipsAdmission);
      assert(
        status < 300 || status === 403 || text.includes("moment"),
        `${describe(request)}: ${text}`,
      );
      if (status < 300) allowed.push(describe(request).trim());
      assertEquals(await world.state(), before, describe(request));
    }
    const get = JSON.stringify({ op: "get", key });
    assertEquals(allowed, [
      `GET ${KEY_PATH}`,
      `GET ${KEY_PATH}?consistency=stale`,
      `HEAD ${KEY_PATH}`,
      `GET /keys?prefix=${PREFIX}&moment=new`,
      `GET /watch?prefix=${PREFIX}`,
      `GET /watch?key=${PREFIX}k&after=$CURSOR`,
      `POST /txn {"then":[${get}]}`,
      `POST /txn {"if":[{"key":"{v}own/x","exists":true}],"else":[${get}]}`,
      `POST /txn {"snapshot":"$MOMENT","then":[${get}]}`,
      'POST /txn {"if":[{"key":"{v}k","op":"=","value":"guess"}]}',
      'POST /txn {"if":[{"prefix":"{v}","exists":true}]}',
      `POST /txn {"then":[${get},{"op":"get","key":"far"}]}`,
      `POST /batch {"operations":[${get},{"op":"get","key":"{v}n"}]}`,
      `POST /calls {"calls":[["GET","${KEY_PATH}",100]]}`,
      "POST /kv/v/snapshot_read",
      "POST /kv/v/watch",
    ]);
  });

  Deno.test(`a token without the write role changes nothing${suffix}`, async () => {
    await using world = await openWorld();
    // Opening a new Deno KV database records its generation, which is not a user's data.
    await world.send("reader", ["POST", "/kv/new", { supportedVersions: [3] }], skipsAdmission);
    const before = await world.state();
    for (const request of WITH_KEYS) {
      await world.send("reader", request, skipsAdmission);
      assertEquals(await world.state(), before, describe(request));
    }
  });
}

Deno.test("a token without the read role receives no data", async () => {
  for (const request of WITH_KEYS) {
    await using world = await openWorld();
    const { text } = await world.send("writer", request);
    assert(!text.includes("SECRET"), `${describe(request)}: ${text}`);
  }
});

Deno.test("routes that name no key disclose no data and change nothing without the role", async () => {
  await using world = await openWorld();
  const before = await world.state();
  for (const token of ["foreign", "reader", "writer"]) {
    for (const request of [...WITHOUT_KEYS, ...FOR_ADMINS]) {
      const { status, text } = await world.send(token, request);
      if (FOR_ADMINS.includes(request)) assertEquals(status, 403, describe(request));
      assert(!text.includes("SECRET"), describe(request));
      assertEquals(await world.state(), before, `${token}: ${describe(request)}`);
    }
  }
});

Deno.test("a token with prefixes is denied an inverted range that extends outside them", async () => {
  await using world = await openWorld();
  for (const query of ["start=z&end=own/5", "start=own/5&end=a", "start=own/5&end=&reverse"]) {
    assertEquals((await world.send("foreign", ["GET", `/keys?${query}`])).status, 403, query);
  }
  for (const query of ["start=own/9&end=own/1", "prefix=own/&start=z", "prefix=own/&end=a"]) {
    const { text } = await world.send("foreign", ["GET", `/keys?${query}`]);
    assertEquals(JSON.parse(text).keys, [], query);
  }
});
