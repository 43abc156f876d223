// A burst of writes that a link needs many seconds for is slow, but no outage: its retries add
// nothing to the log, and a leader that drains it stays.

import { assert, assertEquals } from "@std/assert";
import { range } from "../../../support/arrays.ts";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const NAMES = ["n0", "n1", "n2"];
/** Each write leaves twice, so a leader commits up to 100 kB a second. */
const UPLINK_BYTES_PER_SECOND = 200_000;
const VALUE = new SeededRandom(1).bytes(10_000);
const PATIENT = { "pontoon-timeout-ms": "60000" };

/** Runs `body` on three voters with equal uplinks. The heaviest, n0, leads. */
function withEqualLinks(body) {
  const options = {
    nodes: 3,
    partitions: 1,
    weights: [2, 1, 1],
    zones: NAMES,
    sites: Object.fromEntries(NAMES.map((name) => [name, name])),
    roundTripsMs: { "n0 n1": 20, "n0 n2": 70, "n1 n2": 60 },
  };
  return withSdkCluster(options, async ({ cluster, connect, fetch }) => {
    for (const name of NAMES) {
      cluster.network.geography.limit(name, UPLINK_BYTES_PER_SECOND).down.setRate(Infinity);
    }
    await sleep(10_000);
    assertEquals(cluster.leaderCounts().n0, 1);
    const { replica } = cluster.replicas([cluster.nodes[0]]).find(({ kind }) => kind === "data");
    const put = (key, body, headers = {}, name = "n0") =>
      fetch(`http://${name}:80/key/${key}`, { method: "PUT", body, headers });
    const fill = (count) => Promise.all(range(count).map((i) => put(`fill${i}`, VALUE)));
    await body({ cluster, connect, fill, put, replica });
  }, 400_000);
}

const storeAll = (kv, count) =>
  Promise.all(range(count).map((i) => kv.set(`row${i}`, VALUE, { timeoutMs: 60_000 })));

Deno.test("the SDK's retries of a burst are not appended, and the leader stays", () =>
  withEqualLinks(async ({ connect, replica }) => {
    const kv = await connect();
    const { term, logBytes } = replica;
    const results = await storeAll(kv, 150);
    assertEquals(replica.term, term);
    assert(replica.logBytes - logBytes < 1.1 * 150 * VALUE.length, `${replica.logBytes}`);
    for (const [i, { revision }] of results.entries()) {
      assertEquals((await kv.get(`row${i}`)).revision, revision);
    }
  }));

Deno.test("new writes in a batch of retries are applied, each with its own result", () =>
  withEqualLinks(async ({ connect }) => {
    const kv = await connect();
    const burst = storeAll(kv, 100);
    const created = [];
    for (const i of range(200)) {
      const write = kv.set(`new${i % 100}`, i, { ifRevision: 0, timeoutMs: 60_000 });
      created.push(write.then(({ ok }) => ok ? i : []));
      await sleep(25);
    }
    await burst;
    assertEquals((await Promise.all(created)).flat(), range(100));
  }));

Deno.test("a retry gets the first copy's result after that request has timed out", () =>
  withEqualLinks(async ({ fill, put, replica }) => {
    const filled = fill(80);
    await sleep(100);
    const headers = { ...PATIENT, "idempotency-key": "once", "if-none-match": "*" };
    for (const _ of range(2)) {
      const hasty = { ...headers, "pontoon-timeout-ms": "2000" };
      assertEquals((await put("k", VALUE, hasty)).status, 504);
    }
    const { lastIndex } = replica.core;
    const retries = await Promise.all(NAMES.map((name) => put("k", VALUE, headers, name)));
    assertEquals(retries.map(({ status }) => status), [201, 201, 201]);
    assertEquals(new Set(retries.map(({ headers }) => headers.get("etag"))).size, 1);
    assertEquals(replica.core.lastIndex, lastIndex);
    await filled;
  }));

Deno.test("a request that reuses a waiting write's key with other arguments is rejected", () =>
  withEqualLinks(async ({ fill, put }) => {
    const filled = fill(40);
    await sleep(100);
    const headers = { ...PATIENT, "idempotency-key": "once" };
    const first = put("k", "first", headers);
    await sleep(1500);
    assertEquals([(await put("k", "second", headers)).status, (await first).status], [422, 201]);
    await filled;
  }));

Deno.test("a retry that waits for a lost entry is applied by the next leader", () =>
  withEqualLinks(async ({ cluster, connect, fill }) => {
    const kv = await connect();
    const filled = fill(150).catch(() => {});
    await sleep(100);
    const increments = range(20).map(() => kv.increment("n", 1, { timeoutMs: 60_000 }));
    await sleep(4000);
    cluster.nodes[0].crash();
    await Promise.all([filled, ...increments]);
    assertEquals((await kv.get("n")).value, "20");
  }));

Deno.test("the lead rests while the writes exceed every link, and then returns to its zone", () =>
  withEqualLinks(async ({ cluster, connect, put }) => {
    await (await connect()).admin.preferZone(1, "n0");
    const puts = [];
    const overload = async (durationMs) => {
      for (let ms = 0; ms < durationMs; ms += 50, await sleep(50)) {
        const { name } = cluster.findLeader(1) ?? cluster.nodes[0];
        puts.push(put(`k${ms % 1000}`, VALUE, {}, name));
      }
    };
    const findTerm = () =>
      Math.max(
        ...cluster.replicas().map(({ kind, replica }) => kind === "data" ? replica.term : 0),
      );
    await overload(35_000);
    const term = findTerm();
    await overload(12_000);
    assertEquals(findTerm(), term);
    await Promise.all(puts);
    await sleep(45_000);
    assertEquals(cluster.leaderCounts().n0, 1);
  }));
