// Tests `kv.transact` against the HTTP API of a fake cluster: conflicts, deadlines, outcomes and
// token prefixes. `test/local/e2e/transact_long_test.ts` covers a real node.

import { assertEquals, assertRejects } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { connect, PontoonError } from "../../src/client/mod.ts";
import { AccessControl, TokenTable } from "../../src/http/access/mod.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import { Api } from "../http/harness.ts";
import { FakeCluster, problemResponse } from "./fake_cluster.ts";

const PATIENT = { timeoutMs: 60_000 };

const isCommit = ({ target, headers }) => target === "/txn" && headers.has("pontoon-session");

function onePartition(api = new Api()) {
  api.node.partitions = api.node.partitions.slice(0, 1);
  return new FakeCluster(1, api);
}

async function failureOf(promise) {
  const { code, outcome } = await assertRejects(() => promise, PontoonError);
  return [code, outcome];
}

Deno.test("a second list does not hide a phantom", async () => {
  await using kv = await onePartition().connect(PATIENT);
  let runs = 0;
  const counts = await kv.transact(async (tx) => {
    const before = await tx.list("p/");
    if (runs++ === 0) await kv.set("p/1", 1);
    return [before.length, (await tx.list("p/")).length];
  });
  assertEquals([counts, runs], [[1, 1], 2]);
});

Deno.test("a stale read ends the run even if the callback swallows the error", async () => {
  await using kv = await onePartition().connect(PATIENT);
  let runs = 0;
  const seen = await kv.transact(async (tx) => {
    const a = await tx.get("a");
    if (runs++ === 0) await kv.atomic().set("a", 1).set("b", 1).commit();
    return [a, await tx.get("b").catch(() => "caught")];
  });
  assertEquals([seen, runs], [[1, 1], 2]);
});

Deno.test("a commit with an unknown outcome is thrown, and the callback is not rerun", async () => {
  const cluster = onePartition();
  await using kv = await cluster.connect(PATIENT);
  let runs = 0;
  cluster.fate = (seen) =>
    runs === 1 && isCommit(seen)
      ? problemResponse(500, "internal", { outcome: "unknown" })
      : undefined;
  const failure = await failureOf(kv.transact((tx) => (runs++, tx.increment("n"))));
  assertEquals([failure[1], runs], ["unknown", 1]);
});

Deno.test("a commit whose response is lost is applied once", async () => {
  const cluster = onePartition();
  await using kv = await cluster.connect(PATIENT);
  let [commits, runs] = [0, 0];
  cluster.fate = (seen) => isCommit(seen) && commits++ === 0 ? "after" : undefined;
  await kv.transact(async (tx) => (runs++, tx.set("n", (await tx.get("n") ?? 0) + 1)));
  assertEquals([(await kv.get("n")).value, commits, runs], [1, 2, 1]);
});

Deno.test("no commit is sent after the deadline or an abort", async () => {
  for (const code of ["deadline", "aborted"]) {
    const cluster = onePartition();
    await using kv = await cluster.connect(PATIENT);
    const abort = new AbortController();
    const resume = Promise.withResolvers();
    let run;
    const options = code === "deadline" ? { timeoutMs: 20 } : { signal: abort.signal };
    const call = kv.transact((tx) => run = (tx.set("k", 1), resume.promise), options);
    abort.abort();
    assertEquals(await failureOf(call), [code, "none"]);
    resume.resolve();
    await run;
    assertEquals([await kv.count(""), cluster.seen.filter(isCommit)], [0, []]);
  }
});

Deno.test("a callback that blocks the event loop past the deadline commits nothing", async () => {
  const cluster = onePartition();
  await using kv = await cluster.connect(PATIENT);
  const call = kv.transact((tx) => {
    tx.set("k", 1);
    for (const endMs = performance.now() + 25; performance.now() < endMs;);
  }, { timeoutMs: 20 });
  assertEquals([await failureOf(call), cluster.seen], [["deadline", "none"], []]);
});

Deno.test("an abort has the outcome none during a read, and unknown during the commit", async () => {
  for (const [abortsCommit, outcome] of [[false, "none"], [true, "unknown"]]) {
    const cluster = onePartition();
    await using kv = await cluster.connect(PATIENT);
    const abort = new AbortController();
    cluster.fate = async (seen) => {
      if (isCommit(seen) !== abortsCommit) return;
      await Promise.resolve();
      abort.abort();
      return "before";
    };
    const call = kv.transact(async (tx) => tx.set("k", await tx.get("k") ?? 0), {
      signal: abort.signal,
    });
    assertEquals(await failureOf(call), ["aborted", outcome]);
  }
});

Deno.test("a failed increment is thrown only if the reads still hold", async () => {
  await using kv = await onePartition().connect(PATIENT);
  let runs = 0;
  const buy = () =>
    kv.transact(async (tx) => {
      const item = await tx.get("offer") ?? "apples";
      if (runs++ === 0) await kv.atomic().set("offer", "pears").set("pears", 1).commit();
      tx.increment(item, -1, { min: 0 });
    });
  await buy();
  assertEquals([await failureOf(buy()), runs], [["out-of-range", "none"], 3]);
});

Deno.test("a list within a hash tag scans one partition", async () => {
  const cluster = new FakeCluster(1);
  await using kv = await cluster.connect(PATIENT);
  for (const selector of ["{t}", "{t}a/", { start: "{t}a", end: "{t}x" }]) {
    await kv.transact((tx) => tx.list(selector));
  }
  assertEquals(new Set(cluster.api.node.pages.map(({ partition }) => partition)).size, 1);
});

/** Returns a cluster whose token `secret` is limited to three prefixes. */
function withToken() {
  const api = new Api();
  const digest = new NodeDigest();
  const sha256 = digest.sha256(utf8Bytes("secret")).toHex();
  const entry = { name: "app", sha256, roles: ["read", "write"], prefixes: ["a/", "c/", "{t}a/"] };
  const table = TokenTable.parse(JSON.stringify({ tokens: [entry] }));
  const policy = { tokens: () => table, hosts: ["n1"], corsOrigins: [] };
  const { clock, log } = api;
  const access = new AccessControl({ policy, clock, digest, log, onRefused() {} });
  return onePartition(Object.assign(api, { app: api.appWith(access) }));
}

Deno.test("a local run fails only if current data leads it outside its token's prefixes", async () => {
  const cluster = withToken();
  const connectApp = () => cluster.connect({ token: "secret", ...PATIENT });
  await using writer = await connectApp();
  for (
    const use of [(tx, key) => tx.get(key), (tx, key) => tx.list(key), (tx, key) => tx.delete(key)]
  ) {
    await writer.set("a/link", "b/foreign");
    await using kv = await connectApp();
    const follow = () =>
      kv.transact(async (tx) => use(tx, await tx.get("a/link")), { reads: "local" });
    assertEquals(await failureOf(follow()), ["forbidden", "none"]);
    await kv.cache("a/", { intervalMs: 3_600_000 });
    await writer.set("a/link", "c/own");
    await follow();
  }
});

Deno.test("a token can compare only ranges and leases inside its prefixes", async () => {
  const cluster = withToken();
  await using kv = await cluster.connect({ token: "secret", ...PATIENT });
  for (const prefix of ["a/", "{t}a/"]) {
    await kv.transact(async (tx) => tx.set(`${prefix}1`, (await tx.list(prefix)).length));
    assertEquals(await kv.transact((tx) => tx.list(prefix)), [{ key: `${prefix}1`, value: 0 }]);
  }
  for (const selector of ["", "a", "b/", "{t}", { start: "a/" }, { start: "a/", end: "c/z" }]) {
    assertEquals(await failureOf(kv.transact((tx) => tx.list(selector))), ["forbidden", "none"]);
  }
  const rejections = [
    [{ start: "a/", end: "a0\0", others: false }, "forbidden"],
    [{ start: "a.", end: "a/z", others: false }, "forbidden"],
    [{ start: "a/", end: "c/z", others: false }, "forbidden"],
    [{ start: "b/x", end: "a/z", others: false }, "forbidden"],
    [{ key: "b/", lease: 1 }, "forbidden"],
    // The start of these is outside the prefix, or is hidden behind another field.
    [{ start: "a0", end: "a0", others: false }, "invalid-body"],
    [{ key: "a/1", start: "b/", end: "b0", others: false }, "invalid-body"],
    [{ start: "a/", end: "a0", end64: "eg", others: false }, "invalid-body"],
  ];
  for (const [compare, code] of rejections) {
    assertEquals(
      await failureOf(kv.txn({ if: [compare] })),
      [code, "none"],
      JSON.stringify(compare),
    );
  }
  const readSince = (key) => kv.txn({ then: [{ op: "get", key }], since: { 1: 1 } });
  await readSince("a/1");
  assertEquals(await failureOf(readSince("b/1")), ["forbidden", "none"]);
});

Deno.test("a list requests no further page after the deadline", async () => {
  const cluster = onePartition();
  await using kv = await cluster.connect(PATIENT);
  for (const part of [0, 1, 2]) {
    const then = Array.from(
      { length: 700 },
      (_, i) => ({ op: "put", key: `p/${part}/${i}`, json: i }),
    );
    await kv.txn({ then });
  }
  const isPage = ({ target }) => target.startsWith("/keys?");
  const now = performance.now.bind(performance);
  // The first page takes longer than the transaction's timeout.
  performance.now = () => now() + (cluster.seen.some(isPage) ? PATIENT.timeoutMs : 0);
  try {
    assertEquals(await failureOf(kv.transact((tx) => tx.list("p/"))), ["deadline", "none"]);
  } finally {
    delete performance.now;
  }
  assertEquals(cluster.seen.filter(isPage).length, 1);
});

Deno.test("a list and a commit wait until a range's expired keys are removed", async () => {
  const cluster = onePartition();
  await using kv = await cluster.connect(PATIENT);
  let [rejections, runs] = [2, 0];
  cluster.fate = ({ target }) =>
    target === "/txn" && rejections-- > 0 ? problemResponse(413, "txn-too-large") : undefined;
  await kv.transact(async (tx) => {
    runs++;
    tx.set("s/count", (await tx.list("s/")).length);
    rejections = 2;
  });
  assertEquals([(await kv.get("s/count")).value, runs], [0, 1]);
});

Deno.test("a token without the role read can connect, and learns nothing about the data", async () => {
  const api = new Api();
  const digest = new NodeDigest();
  const tokens = ["write", "admin"].map((role) => (
    { name: role, sha256: digest.sha256(utf8Bytes(role)).toHex(), roles: [role] }
  ));
  const table = TokenTable.parse(JSON.stringify({ tokens }));
  const policy = { tokens: () => table, hosts: ["n1"], corsOrigins: [] };
  const { clock, log } = api;
  const app = api.appWith(new AccessControl({ policy, clock, digest, log, onRefused() {} }));
  const view = { ...api.node.cluster(), ...onePartition(api).map(), partitions: [{ keys: 1 }] };
  api.node.cluster = () => view;
  const fetch = async (url, { signal: _, ...init }) => await app.fetch(new Request(url, init));
  await using operator = await connect("http://n1:1", { token: "admin", fetch });
  await using kv = await connect("http://n1:1", { token: "write", fetch, ...PATIENT });
  await kv.transact((tx) => tx.set("k", 1));
  assertEquals(await failureOf(kv.transact((tx) => tx.get("k"))), ["forbidden", "none"]);
  for (const { admin } of [kv, operator]) assertEquals((await admin.view()).partitions, []);
});

Deno.test("only a token that may write a key or range can reserve it", async () => {
  const api = new Api();
  const digest = new NodeDigest();
  const tokens = [["read"], ["read", "write"]].map((roles) => {
    const name = roles.at(-1);
    return { name, sha256: digest.sha256(utf8Bytes(name)).toHex(), roles, prefixes: ["a/"] };
  });
  const table = TokenTable.parse(JSON.stringify({ tokens }));
  const policy = { tokens: () => table, hosts: ["n1"], corsOrigins: [] };
  const { clock, log } = api;
  const access = new AccessControl({ policy, clock, digest, log, onRefused() {} });
  const cluster = onePartition(Object.assign(api, { app: api.appWith(access) }));
  await using reader = await cluster.connect({ token: "read", ...PATIENT });
  await using writer = await cluster.connect({ token: "write", ...PATIENT });
  const own = [{ key: "a/1", shared: true }, { start: "a/", end: "a0" }];
  await writer.txn({ reserve: own });
  const foreign = [{ key: "b/1", shared: true }, { start: "a/", end: "b" }];
  for (const [kv, items] of [[reader, own], [writer, foreign]]) {
    for (const item of items) {
      assertEquals(await failureOf(kv.txn({ reserve: [item] })), ["forbidden", "none"]);
    }
  }
});
