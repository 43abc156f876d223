// A leader whose link has collapsed resigns, but only if the other voters can do without it.

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../drivers/sdk_cluster.ts";
import { withSdkCluster } from "../checked_cluster.ts";

const NAMES = ["n0", "n1", "n2"];
/** The writes need this rate on the link to each follower. */
const LOAD_BYTES_PER_SECOND = 200_000;
const WRITES_PER_SECOND = 10;
const NARROW_BYTES_PER_SECOND = LOAD_BYTES_PER_SECOND / 4;

/** Runs `body` on three voters, each at a site of its own. The heaviest, n0, leads. */
function withVoters(roundTripMs, body, programMsMax = 300_000) {
  const options = {
    nodes: 3,
    partitions: 4,
    weights: [2, 1, 1],
    sites: Object.fromEntries(NAMES.map((name) => [name, name])),
    roundTripsMs: { "n0 n1": roundTripMs, "n0 n2": roundTripMs, "n1 n2": roundTripMs },
  };
  return withSdkCluster(options, async ({ cluster, connect, fetch }) => {
    await sleep(10_000);
    assertEquals(cluster.leaderCounts().n0, 4);
    const { geography } = cluster.network;
    await body({
      cluster,
      fetch,
      geography,
      kv: await connect(),
      narrow: (name) => geography.limit(name, NARROW_BYTES_PER_SECOND),
      fetchStatus: async (name) => (await fetch(`http://${name}:80/cluster/status`)).json(),
    });
  }, programMsMax);
}

/** Writes on a schedule. Returns the start times of the writes that failed or took a second. */
async function listBadWrites(kv, durationMs) {
  const value = new Uint8Array(LOAD_BYTES_PER_SECOND / WRITES_PER_SECOND);
  const writes = [];
  for (let atMs = 0; atMs < durationMs; atMs += 1000 / WRITES_PER_SECOND) {
    const write = kv.set(`${writes.length % 23}`, value, { timeoutMs: 10_000 });
    const outcomes = [write.then(() => [], () => atMs), sleep(1000).then(() => atMs)];
    writes.push(Promise.race(outcomes));
    await sleep(1000 / WRITES_PER_SECOND);
  }
  return (await Promise.all(writes)).flat();
}

async function assertRecovery(kv) {
  const bad = await listBadWrites(kv, 25_000);
  assert(bad.length > 0 && bad.at(-1) < 15_000, `the last bad write began at ${bad.at(-1)} ms`);
}

const sumTerms = (cluster) =>
  cluster.replicas([cluster.nodes[0]]).reduce((sum, { replica }) => sum + replica.term, 0);

for (const [where, roundTripMs] of [["in one room", 0], ["in three regions", 30]]) {
  Deno.test(`a healthy majority replaces a leader whose link has collapsed, ${where}`, () =>
    withVoters(roundTripMs, async ({ cluster, fetchStatus, kv, narrow }) => {
      narrow("n0");
      await assertRecovery(kv);
      assertEquals(cluster.leaderCounts().n0, 0);
      const { brokenLinks, narrowLinks } = await fetchStatus("n1");
      assertEquals([narrowLinks, brokenLinks], [[{ name: "n0", to: ["n1", "n2"] }], []]);
    }));
}

for (const [what, upBytesPerSecond] of [["link", 20_000], ["downlink", Infinity]]) {
  Deno.test(`a leader is replaced if forwarded writes flood its ${what}`, () =>
    withVoters(0, async ({ cluster, fetch, geography }) => {
      geography.limit("n0", 20_000).up.setRate(upBytesPerSecond);
      let count = 0;
      const set = async (key, body) => {
        const url = `http://${NAMES[1 + count++ % 2]}:80/key/${key}`;
        const response = await fetch(url, { method: "PUT", body });
        assert(response.ok, await response.text());
      };
      await listBadWrites({ set }, 20_000);
      assertEquals(await listBadWrites({ set }, 5000), []);
      assertEquals(cluster.leaderCounts().n0, 0);
    }));
}

Deno.test("a leader is replaced although it reaches one follower through a relay", () =>
  withVoters(0, async ({ cluster, kv, narrow }) => {
    cluster.network.refuse("n0", "n1");
    await sleep(1500);
    narrow("n0");
    await listBadWrites(kv, 15_000);
    assertEquals(await listBadWrites(kv, 5000), []);
    assertEquals(cluster.leaderCounts().n0, 0);
  }));

Deno.test("a node that has resigned gets the lead back only after minutes", () =>
  withVoters(0, async ({ cluster, fetchStatus, geography, kv, narrow }) => {
    narrow("n0");
    await assertRecovery(kv);
    geography.widen("n0");
    await sleep(5 * 60_000);
    assertEquals(cluster.leaderCounts().n0, 0);
    await sleep(10 * 60_000);
    assertEquals(cluster.leaderCounts().n0, 4);
    assertEquals((await fetchStatus("n1")).narrowLinks, undefined);
  }, 1_200_000));

Deno.test("the successor is replaced too if its link collapses next", () =>
  withVoters(0, async ({ cluster, geography, kv, narrow }) => {
    narrow("n0");
    await assertRecovery(kv);
    geography.widen("n0");
    await sleep(15_000);
    narrow(NAMES.find((name) => cluster.leaderCounts()[name] === 4));
    await assertRecovery(kv);
  }));

Deno.test("a node that has resigned still succeeds a leader that crashes", () =>
  withVoters(0, async ({ cluster, geography, kv, narrow }) => {
    narrow("n0");
    await assertRecovery(kv);
    geography.widen("n0");
    await sleep(15_000);
    const writes = listBadWrites(kv, 5000);
    await sleep(1000);
    cluster.nodes.find(({ name }) => cluster.leaderCounts()[name] === 4).crash();
    assertEquals(await writes, []);
  }));

Deno.test("a follower behind a collapsed link slows no write, and still responds", () =>
  withVoters(0, async ({ cluster, fetchStatus, geography, kv }) => {
    const terms = sumTerms(cluster);
    geography.limit("n2", 0.7 * LOAD_BYTES_PER_SECOND);
    const writes = listBadWrites(kv, 30_000);
    await sleep(25_000);
    const { narrowLinks, silent } = await fetchStatus("n0");
    assertEquals([await writes, narrowLinks, silent], [[], undefined, []]);
    assertEquals(sumTerms(cluster), terms);
  }));

Deno.test("a leader stays if the other voters have no majority without it", () =>
  withVoters(30, async ({ cluster, kv, narrow }) => {
    cluster.nodes[1].crash();
    await sleep(8000);
    const terms = sumTerms(cluster);
    narrow("n0");
    assert((await listBadWrites(kv, 20_000)).at(-1) > 15_000, "the writes must overload the link");
    assertEquals(sumTerms(cluster), terms);
  }));

Deno.test("a leader stays while a lack of CPU time explains the delay", () =>
  withVoters(30, async ({ cluster, fetchStatus, kv, narrow }) => {
    narrow("n0");
    const writes = listBadWrites(kv, 15_000);
    for (let ms = 0; ms < 15_000; ms += 120, await sleep(121)) {
      for (const node of cluster.nodes) node.process.incarnation.charge(120);
    }
    assertEquals((await fetchStatus("n0")).narrowLinks, undefined);
    await writes;
  }));
