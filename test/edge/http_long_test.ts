// Tests of an edge proxy's HTTP API: what it forwards, its outcomes, its access control, and the
// SDK.

import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { connect } from "../../src/client/mod.ts";
import { NO_POLICY } from "../../src/http/access/mod.ts";
import { resetTokens, setToken, simPolicy } from "../sim/world/tokens.ts";
import { JSON_TYPE, type Shop, shopTest, sleep } from "./shop.ts";
import { PACKED_HEADERS, packPuts } from "../support/packed_puts.ts";

const PUT = { method: "PUT", body: "x" };
const bearer = (token: string) => ({ authorization: `Bearer ${token}` });

/** Records the requests that the proxy forwards from now on. */
function recordForwarded(shop: Shop) {
  const forwarded: { url: URL; headers: Headers }[] = [];
  shop.edge.intercept = (url, { headers }) => {
    if (!headers.has("pontoon-edge") && url.pathname !== "/cluster") {
      forwarded.push({ url, headers });
    }
  };
  return forwarded;
}

shopTest(
  "only stale reads within the prefixes are local, and their scans equal home's",
  {},
  async (shop) => {
    await shop.fill("prices/", 30, "x");
    await shop.put("pricesx", "x");
    await shop.open();
    const forwarded = recordForwarded(shop);
    const withoutPlaces = ({ json: { keys, count } }) => ({ keys, count });
    for (
      const query of [
        "prefix=prices/",
        "prefix=prices/1&reverse",
        "start=prices/2&end=prices/25",
        "prefix=prices/&countOnly",
        "prefix=prices/&keysOnly&limit=7",
      ]
    ) {
      const target = `/keys?${query}&consistency=stale`;
      assertEquals(
        withoutPlaces(await shop.atShop(target)),
        withoutPlaces(await shop.atHome(target)),
        query,
      );
    }
    const keys: string[] = [];
    for (let cursor = ""; cursor !== null;) {
      const { json } = await shop.atShop(
        `/keys?prefix=prices/&reverse&limit=4&consistency=stale${cursor && `&cursor=${cursor}`}`,
      );
      keys.push(...json.keys.map(({ key }) => key));
      cursor = json.cursor;
    }
    assertEquals(keys, Array.from({ length: 30 }, (_, i) => `prices/${i}`).sort().reverse());
    const { headers } = await shop.stale("prices/1");
    assertEquals(
      (await shop.stale("prices/1", "", { "if-none-match": headers.get("etag")! })).status,
      304,
    );
    assertEquals(
      (await shop.atShop("/key/prices/1?consistency=stale", { method: "HEAD" })).status,
      200,
    );
    assertEquals(forwarded, []);
    const remote = [
      "/key/prices/1",
      "/key/pricesx?consistency=stale",
      "/keys?prefix=prices&consistency=stale",
      "/keys?start=prices/&consistency=stale",
      "/watch?prefix=prices/&until=now",
    ];
    for (const target of remote) assertEquals((await shop.atShop(target)).status, 200);
    assertEquals(forwarded.map(({ url }) => url.pathname + url.search), remote);
  },
);

shopTest(
  "a reader with a tight bound is served from the copy after its first read",
  {},
  async (shop) => {
    await shop.put("prices/a", "x");
    await shop.open();
    await sleep(10_000);
    const forwarded = recordForwarded(shop);
    for (let i = 0; i < 100; i++) {
      const { headers } = await shop.stale("prices/a", "&maxStaleness=500");
      assert(Number(headers.get("pontoon-staleness-ms")) <= 500);
      await sleep(100);
    }
    assertEquals(forwarded.length, 1);
  },
);

shopTest("only the API's headers go home, and no response names a node", {
  config: { access: { ...NO_POLICY, corsOrigins: ["https://till.example"] } },
}, async (shop) => {
  await shop.open();
  const forwarded = recordForwarded(shop);
  const foreign = {
    "proxy-authorization": "Basic eA==",
    cookie: "a=b",
    te: "trailers",
    "pontoon-forward": "redirect",
    "pontoon-edge": "x 1 0 1 -",
  };
  for (let i = 0; i < 8; i++) {
    const reply = await shop.atShop(`/key/k${i}`, {
      ...PUT,
      headers: { ...foreign, "if-none-match": "*" },
    });
    assertEquals([reply.status, reply.headers.has("pontoon-applied")], [201, true]);
  }
  assertEquals(
    [...forwarded[0].headers.keys()],
    ["accept-encoding", "if-none-match", "pontoon-cluster", "sec-pontoon-method"],
  );
  // Home must still see the headers that it rejects.
  assertEquals(
    (await shop.atShop("/key/a", { ...PUT, headers: { "content-range": "bytes 0-0/9" } })).status,
    400,
  );
  const page = { origin: "https://evil.example" };
  assertEquals(
    (await shop.atShop("/key/n/increment", { method: "POST", headers: page })).status,
    415,
  );
  const image = { "sec-fetch-site": "cross-site", "sec-fetch-mode": "no-cors" };
  assertEquals((await shop.atShop("/keys?snapshot=new", { headers: image })).status, 403);
  const asks = { origin: "https://till.example", "access-control-request-method": "PUT" };
  assertEquals((await shop.atShop("/key/a", { method: "OPTIONS", headers: asks })).status, 204);
  assertEquals((await shop.atShop("http://rebound.example/key/a")).status, 421);
  const metrics = (await shop.atShop("/metrics")).text;
  assert(
    metrics.includes("pontoon_edge_copy_age_seconds") && !metrics.includes("pontoon_log_bytes"),
  );
});

shopTest("a write waits for no update of the copy, and outlives a failed poll", {
  bytesPerSecond: 250_000,
}, async (shop) => {
  await shop.open();
  await shop.put("prices/big", "x".repeat(3 << 20));
  await sleep(500);
  const startedMs = shop.nowMs;
  const writing = shop.atShop("/key/prices/a", PUT);
  await sleep(10);
  shop.edge.reset(({ pathname }) => pathname === "/watch");
  assertEquals((await writing).status, 201);
  assert(shop.nowMs - startedMs < 500);
  assertEquals((await shop.atShop("/key/prices/b", PUT)).status, 201);
  assertEquals(shop.findLogged("edge.behind"), []);
});

shopTest("writes go on when any one node has died", {}, async (shop) => {
  await shop.open();
  for (const node of shop.home.nodes) {
    node.crash();
    await sleep(3000);
    assertEquals((await shop.atShop(`/key/prices/${node.name}`, PUT)).status, 201);
    await shop.awaitValue(`prices/${node.name}`, "x");
    node.start();
    await shop.until("home is whole", 30_000, () => shop.home.isReady());
  }
});

shopTest(
  "a write that may have left is unknown and not repeated, and later ones fail at once",
  {},
  async (shop) => {
    await shop.open();
    const forwarded = recordForwarded(shop);
    const lost = shop.atShop("/key/a", PUT);
    await sleep(30);
    shop.edge.reset();
    assertEquals(
      [(await lost).status, (await lost).json.outcome, forwarded.length],
      [504, "unknown", 1],
    );
    shop.edge.intercept = (_, { method }) =>
      method === "POST" ? new Response("<h1>503</h1>", { status: 503 }) : undefined;
    assertEquals((await shop.atShop("/key/a", PUT)).json.outcome, "unknown");
    shop.edge.intercept = () => {};
    await sleep(2000);
    shop.setCut(true);
    const silent = shop.atShop("/key/b", PUT);
    assertEquals((await shop.stale("prices/a")).status, 404);
    assertEquals((await silent).json.outcome, "unknown");
    await shop.awaitProblem("unreachable");
    const startedMs = shop.nowMs;
    const refused = await shop.atShop("/key/c", PUT);
    assertEquals(
      [refused.status, refused.json.outcome, shop.nowMs - startedMs < 1000],
      [503, "none", true],
    );
    shop.setCut(false);
    await sleep(1500);
    assertEquals(
      [(await shop.atShop("/key/d", PUT)).status, (await shop.atHome("/key/c")).status],
      [201, 404],
    );
  },
);

shopTest("a request that waits long at home is not taken for a dead line", {}, async (shop) => {
  await shop.open();
  const waiting = shop.atShop("/watch?key=k&until=now&wait=40");
  await sleep(35_000);
  await shop.put("k", "x");
  assertMatch((await waiting).text, /event: put/);
});

const SECURED = { tokens: true, config: { upstreamToken: () => "shop", access: simPolicy() } };

shopTest("local tokens govern the copy, and callers' own tokens go home", SECURED, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("shop", { roles: ["read"], prefixes: ["prices/"] });
  setToken("till", { roles: ["read"], prefixes: ["prices/eu/"] });
  await shop.put("prices/eu/a", "x");
  await shop.put("prices/us/a", "x");
  await shop.open();
  const till = bearer("till");
  const statuses = async (headers: HeadersInit, ...targets: string[]) =>
    await Promise.all(
      targets.map(async (target) =>
        (await shop.atShop(`${target}consistency=stale`, { headers })).status
      ),
    );
  const targets = [
    "/key/prices/eu/a?",
    "/key/prices/us/a?",
    "/keys?prefix=prices/eu/&",
    "/keys?prefix=prices/&",
    "/watch?prefix=prices/&until=now&",
  ];
  assertEquals(await statuses(till, ...targets), [200, 403, 200, 403, 403]);
  assertEquals(await statuses({}, ...targets), [401, 401, 401, 401, 401]);
  assertEquals(await statuses(bearer("writer"), ...targets), [403, 403, 403, 403, 403]);
  const calls = ["eu", "us"].map((
    zone,
  ) => ["GET", `/key/prices/${zone}/a?consistency=stale`, 1000]);
  const batch = await shop.atShop("/calls", {
    method: "POST",
    body: JSON.stringify({ calls }),
    headers: { ...till, ...JSON_TYPE },
  });
  assertEquals(JSON.parse(batch.text).answers.map(([, status]) => status), [200, 403]);
  const forwarded = recordForwarded(shop);
  assertEquals((await shop.atShop("/key/prices/eu/a", { ...PUT, headers: till })).status, 403);
  await shop.atShop("/key/prices/us/a");
  assertEquals(forwarded.map(({ headers }) => headers.get("authorization")), ["Bearer till", null]);
  const watch = await shop.edge.fetch("/watch?prefix=prices/eu/&consistency=stale", {
    headers: till,
  });
  setToken("till", undefined);
  await watch.text();
  assertEquals(await statuses(till, targets[0]), [401]);
});

shopTest(
  "with a narrowed token, the proxy serves on, says so, and reads its callers' writes",
  SECURED,
  async (shop) => {
    using _ = { [Symbol.dispose]: resetTokens };
    setToken("shop", { roles: ["read"], prefixes: ["prices/"] });
    await shop.put("prices/a", "old");
    await shop.open();
    setToken("shop", { roles: ["read"], prefixes: ["prices/eu/"] });
    await shop.awaitProblem("refused");
    for (const isRevoked of [false, true]) {
      if (isRevoked) setToken("shop", undefined);
      await sleep(10_000);
      const { headers } = await shop.atShop("/key/prices/a", { ...PUT, headers: bearer("peer") });
      const own = { ...bearer("peer"), "pontoon-min-applied": headers.get("pontoon-applied")! };
      assertEquals((await shop.stale("prices/a", "", own)).json.value, "x");
      assertEquals((await shop.stale("prices/a", "", bearer("peer"))).json.value, "old");
    }
    setToken("shop", { roles: ["read"] });
    await shop.awaitValue("prices/a", "x", 40_000, bearer("peer"));
  },
);

shopTest("before a home without tokens, the local token file governs all requests", {
  config: { access: simPolicy() },
}, async (shop) => {
  await shop.open();
  const write = async (key: string, headers = {}) => [
    (await shop.atShop(`/key/${key}`, { ...PUT, headers })).status,
    (await shop.atShop("/txn", {
      method: "POST",
      body: JSON.stringify({ then: [{ op: "put", key, value: "x" }] }),
      headers: { ...headers, ...JSON_TYPE },
    })).status,
  ];
  assertEquals(await write("in-a"), [401, 401]);
  assertEquals(await write("in-a", bearer("reader")), [403, 403]);
  assertEquals(await write("out", bearer("tenant")), [403, 403]);
  assertEquals(await write("in-a", bearer("tenant")), [201, 200]);
  const kv = await connect("http://localhost", { fetch: shop.edge.fetch, token: "tenant" });
  await Promise.all([kv.set("in-b", "x"), assertRejects(() => kv.set("out", "x"))]);
  await kv.close();
});

shopTest("the SDK dials only the proxy, reads its own writes, and works offline", {
  config: { prefixes: ["prices/", "menu/"] },
}, async (shop) => {
  await shop.fill("prices/", 20, "x");
  await shop.open();
  const fetch: typeof globalThis.fetch = (url, init) => {
    assertEquals(new URL(String(url)).host, "localhost");
    return shop.edge.fetch(url, init);
  };
  const stale = { consistency: "stale" } as const;
  const keys = Array.from({ length: 20 }, (_, i) => `prices/${i}`);
  const kv = await connect("http://localhost", { fetch });
  for (const key of keys) {
    await kv.set(key, { n: 1 });
    // One batch has a local get, a write and a linearizable get.
    const [own, , other] = await Promise.all([
      kv.get(key, stale),
      kv.set(`sales/${key}`, "x"),
      kv.get(key),
    ]);
    assertEquals([own.value, other.value], [{ n: 1 }, { n: 1 }]);
  }
  const watches = ["prices/", "menu/"].map((prefix) => kv.watch({ prefix }, stale));
  const events = Promise.all(
    watches.map(async (watch) => (await watch[Symbol.asyncIterator]().next()).value.key),
  );
  await sleep(2000);
  await shop.put("prices/new", "x");
  await shop.put("menu/new", "x");
  assertEquals(await events, ["prices/new", "menu/new"]);
  // These writes raise every partition's index beyond the copy's.
  for (const key of keys) await kv.set(`sales/${key}`, "y");
  shop.setCut(true);
  await shop.restart();
  await shop.awaitProblem("unreachable");
  for (const client of [kv, await connect("http://localhost", { fetch })]) {
    assertEquals(
      (await Promise.all(keys.map((key) => client.get(key, stale)))).map(({ value }) => value),
      keys.map(() => ({ n: 1 })),
    );
    assertEquals((await Array.fromAsync(client.list({ prefix: "prices/" }, stale))).length, 21);
    const [local, write] = await Promise.allSettled([
      client.get("prices/new", stale),
      client.set("sales/1", "x"),
    ]);
    assertEquals([local.value?.value, write.reason?.outcome], ["x", "none"]);
    await client.close();
  }
});

shopTest("writes under other prefixes send no stale get of the SDK home", {}, async (shop) => {
  await shop.fill("prices/", 8, "x");
  await shop.open();
  const kv = await connect("http://localhost", { fetch: shop.edge.fetch });
  await Promise.all(Array.from({ length: 20 }, (_, i) => kv.set(`sales/${i}`, i)));
  shop.setCut(true);
  for (let i = 0; i < 8; i++) {
    assertEquals((await kv.get(`prices/${i}`, { consistency: "stale" })).value, "x");
  }
  await kv.close();
});

shopTest("Deno KV gets a 5xx, which it retries, only if nothing was applied", {}, async (shop) => {
  await shop.open();
  const send = (action: string) =>
    shop.atShop(`/kv/db/${action}`, {
      method: "POST",
      body: new Uint8Array(0),
      headers: { "content-type": "application/x-protobuf" },
    });
  const lose = async (action: string) => {
    const lost = send(action);
    await sleep(30);
    shop.edge.reset(({ pathname }) => pathname.startsWith("/kv/"));
    return await lost;
  };
  assertEquals((await send("snapshot_read")).status, 200);
  const write = await lose("atomic_write");
  assertEquals(write.status, 409);
  assertMatch(write.text, /^The outcome of this write is unknown/);
  assertEquals((await lose("snapshot_read")).status, 200);
  const answerWith = async (body: string, init: ResponseInit) => {
    shop.edge.intercept = ({ pathname }) =>
      pathname.startsWith("/kv/") ? new Response(body, init) : undefined;
    return [(await send("atomic_write")).status, (await send("snapshot_read")).status];
  };
  assertEquals(await answerWith("upstream reset", { status: 503 }), [409, 503]);
  const headers = { "x-content-type-options": "nosniff" };
  assertEquals(await answerWith("upstream reset", { status: 503, headers }), [409, 503]);
  const echo = { "pontoon-cluster": "any" };
  assertEquals(await answerWith("Not applied", { status: 503, headers: echo }), [503, 503]);
});

shopTest(
  "nothing is forwarded to another cluster that takes the address while a poll still waits at home",
  {},
  async (shop) => {
    await shop.put("prices/a", "old");
    await shop.open();
    const other = shop.addCluster("m", 1);
    const [node] = other.nodes;
    await shop.boot(other);
    await sleep(1000);
    for (const { name } of shop.home.nodes) shop.edge.aliases.set(name, node.name);
    const write = await shop.atShop("/key/prices/a", PUT);
    assertEquals([write.status, write.json.outcome], [503, "none"]);
    assertMatch(write.json.detail, /belongs to cluster/);
    assertEquals((await shop.atHome("/key/prices/a", {}, node)).status, 404);
    await shop.awaitProblem("other-cluster");
  },
);

shopTest(
  "nothing is forwarded to another cluster that rejects the proxy's token",
  SECURED,
  async (shop) => {
    using _ = { [Symbol.dispose]: resetTokens };
    setToken("shop", { roles: ["read"] });
    await shop.put("prices/a", "old");
    await shop.open();
    const other = shop.addCluster("m", 1);
    const [node] = other.nodes;
    await shop.boot(other);
    shop.home.lose();
    setToken("shop", undefined);
    for (const { name } of shop.home.nodes) shop.edge.aliases.set(name, node.name);
    await shop.restart();
    await shop.awaitProblem("refused");
    const write = await shop.atShop("/key/prices/a", { ...PUT, headers: bearer("peer") });
    assertEquals([write.status, write.json.outcome], [503, "none"]);
    assertEquals((await shop.atShop("/key/prices/a", { headers: bearer("peer") })).status, 503);
    assertEquals((await shop.atHome("/key/prices/a", {}, node)).status, 404);
  },
);

shopTest("before a home without tokens, no route takes a local token beyond its keys", {
  config: { access: simPolicy() },
}, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("manager", { roles: ["read", "admin"], prefixes: ["in-"] });
  await shop.open();
  const post = async (token: string, path: string, body: object) =>
    (await shop.atShop(path, {
      method: "POST",
      body: JSON.stringify(body),
      headers: { ...bearer(token), ...JSON_TYPE },
    })).status;
  const rule = { prefix: "out/", policy: "allkeys-lru" };
  assertEquals(await post("manager", "/cluster/caches", rule), 403);
  assertEquals(await post("operator", "/cluster/hot", { durationMs: 100 }), 403);
  for (const path of ["/cluster/status", "/dashboard/events"]) {
    assertEquals((await shop.edge.fetch(path, { headers: bearer("manager") })).status, 403);
  }
  assertEquals(await post("manager", "/keys/moment", {}), 200);
  assertEquals(await post("root", "/cluster/hot", { durationMs: 100 }), 200);
  assertEquals(await post("operator", "/cluster/caches", rule), 200);
});

shopTest("before a home without tokens, packed puts stay within a local token's keys", {
  config: { access: simPolicy() },
}, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("till", { roles: ["write"], prefixes: ["{t}in-"] });
  await shop.open();
  const post = async (...keys: string[]) =>
    (await shop.atShop("/batch/puts", {
      method: "POST",
      body: packPuts(...keys.map((key) => ({ key }))),
      headers: { ...bearer("till"), ...PACKED_HEADERS },
    })).status;
  assertEquals([await post("{t}in-a"), await post("{t}in-a", "{t}out")], [200, 403]);
});

shopTest("a local token's read-only prefix is read from the copy, and never written or reserved", {
  config: { access: simPolicy() },
}, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("till", { roles: ["read", "write"], prefixes: ["sales/"], readPrefixes: ["prices/"] });
  await shop.put("prices/tea", "3");
  await shop.open();
  const headers = bearer("till");
  const transact = async (document: object) =>
    (await shop.atShop("/txn", {
      method: "POST",
      body: JSON.stringify(document),
      headers: { ...headers, ...JSON_TYPE },
    })).status;
  const get = { op: "get", key: "prices/tea" };
  assertEquals((await shop.atShop("/key/prices/tea", { ...PUT, headers })).status, 403);
  assertEquals(await transact({ then: [get, { op: "put", key: "sales/1", value: "3" }] }), 200);
  assertEquals(await transact({ then: [{ op: "delete", key: "prices/tea" }] }), 403);
  assertEquals(await transact({ then: [get], reserve: [{ key: "prices/tea" }] }), 403);
  assertEquals(await transact({ then: [get], reserve: [{ key: "sales/2" }] }), 200);
  shop.setCut(true);
  for (
    const path of ["/key/prices/tea?consistency=stale", "/keys?prefix=prices/&consistency=stale"]
  ) {
    assertEquals((await shop.atShop(path, { headers })).status, 200, path);
  }
  assertMatch((await shop.atShop("/cluster", { headers })).text, /prices\//);
});

const STALE = { consistency: "stale" } as const;

for (
  const [name, call] of Object.entries({
    "a get of an absent key": (kv) => kv.get("prices/none"),
    "a list": (kv) => Array.fromAsync(kv.list({ prefix: "prices/" })),
    "a list of all keys": (kv) => Array.fromAsync(kv.list({})),
    "a deletion of an absent key": (kv) => kv.delete("prices/none"),
    "a batch": (kv) => Promise.all([kv.get("prices/none"), kv.set("sales/b", "x")]),
    "a transaction that writes elsewhere": (kv) =>
      kv.transact(async (tx) => tx.set("sales/t", await tx.get("prices/none") ?? 0)),
  })
) {
  shopTest(`a till reads offline if the line fails soon after ${name}`, {
    partitions: 1,
  }, async (shop) => {
    await shop.put("prices/tea", "x");
    await shop.open();
    await using kv = await connect("http://localhost", { fetch: shop.edge.fetch });
    await sleep(1000);
    await kv.set("sales/a", "x");
    await call(kv);
    await sleep(250);
    shop.setCut(true);
    assertEquals((await kv.get("prices/tea", STALE)).value, "x");
  });
}

shopTest("requests for other prefixes cause no poll", {}, async (shop) => {
  await shop.open();
  await using kv = await connect("http://localhost", { fetch: shop.edge.fetch });
  await sleep(1000);
  let pollCount = 0;
  shop.edge.intercept = ({ pathname }) => void (pollCount += Number(pathname === "/watch"));
  await Promise.all([kv.set("sales/a", { item: "prices/tea" }), kv.set("sales/b", "x")]);
  await kv.transact(async (tx) => tx.set("sales/c", await tx.get("sales/a")));
  await Array.fromAsync(kv.list({ prefix: "sales/" }));
  await sleep(1000);
  assertEquals(pollCount, 0);
});

shopTest("offline, a client that is ahead of the copy is told so, and reads other partitions", {
  partitions: 2,
}, async (shop) => {
  const keysByPartition = new Map<string | null, string>();
  for (let i = 0; i < 8; i++) {
    const { headers } = await shop.put(`prices/${i}`, "old");
    keysByPartition.set(headers.get("pontoon-partition"), `prices/${i}`);
  }
  const [ahead, other] = keysByPartition.values();
  await shop.open();
  await using kv = await connect("http://localhost", { fetch: shop.edge.fetch });
  shop.edge.disk.onCall = () => "no-space";
  await kv.set(ahead, "new");
  shop.setCut(true);
  await assertRejects(() => kv.set("sales/a", "x"));
  await sleep(30_000);
  const message = "than what the caller has seen";
  await assertRejects(() => kv.get(ahead, STALE), Error, message);
  await assertRejects(() => kv.count("prices/", STALE), Error, message);
  const [failed, served] = await Promise.allSettled([kv.get(ahead, STALE), kv.get(other, STALE)]);
  assertEquals([failed.reason.message.includes(message), served.value.value], [true, "old"]);
});

shopTest("the proxy's map and metrics name only the prefixes that a local token reaches", {
  config: { prefixes: ["prices/", "wages/"], access: simPolicy() },
}, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("till", { roles: ["read"], prefixes: ["prices/eu/"] });
  await shop.open();
  for (const path of ["/cluster", "/metrics", "/health"]) {
    const listNamed = async (token: string) => {
      const { text } = await shop.atShop(path, { headers: bearer(token) });
      return ["prices/", "wages/"].filter((prefix) => text.includes(prefix));
    };
    assertEquals(
      [await listNamed("till"), await listNamed("root")],
      path === "/health" ? [[], []] : [["prices/"], ["prices/", "wages/"]],
    );
  }
});
