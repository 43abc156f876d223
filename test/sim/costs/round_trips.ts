// Counts the distant round trips of each operation. Every two sites are equally far apart, and a
// local message or a sync takes a two-hundredth of that, so a latency divides into round trips.

import type { Transaction } from "../../../src/client/mod.ts";
import type { IdleOptions } from "../idle_cluster.ts";
import { repeat, type SdkCluster, sleep, withSdkCluster } from "../drivers/sdk_cluster.ts";
import { HOME } from "../world/geography.ts";
import type { SimNode } from "../world/sim_node.ts";
import { connectTo, findTag } from "./clients.ts";
import { Meter } from "./meter.ts";
import { type Clients, type Keys, multi, type Operation, redis, toPath } from "./operations.ts";
import { ROUND_TRIPS, type Row } from "./table.ts";

const ROUND_TRIP_MS = 200;
/** Pause before each call, in which the caches that a busy client would keep fresh expire. */
const PAUSE_MS = 600;
const RIVAL_PAUSE_MS = 20;
const ROUNDS = 2;
const PROGRAM_MS_MAX = 400_000;
const LIMITER = "local n = redis.call('INCR', KEYS[1]) " +
  "if n == 1 then redis.call('PEXPIRE', KEYS[1], 60000) end return n";

const sdk = (name: string, run: Operation["run"]): Operation => ({ name: `SDK ${name}`, run });
const http = (name: string, method: string, query = ""): Operation => ({
  name: `HTTP ${name}`,
  run: ({ http }, { a }) => http(method, toPath(a) + query, method === "PUT" ? "1" : undefined),
});

/** Returns the rows of a transaction, with the default reads and with local reads. */
function transact(name: string, run: (tx: Transaction, keys: Keys) => Promise<unknown>) {
  return ([undefined, "local"] as const).map((reads) =>
    sdk(
      `transact, ${name}${reads ? ", local reads" : ""}`,
      ({ kv }, keys) => kv.transact((tx) => run(tx, keys), reads && { reads }),
    )
  );
}

async function addTo(tx: Transaction, ...keys: string[]): Promise<void> {
  for (const key of keys) tx.set(key, Number(await tx.get(key)) + 1);
}

const OPERATIONS: readonly Operation[] = [
  http("stale GET", "GET", "?consistency=stale"),
  http("GET", "GET"),
  http("PUT", "PUT"),
  sdk("stale get", ({ kv }, { a }) => kv.get(a, { consistency: "stale" })),
  sdk("get", ({ kv }, { a }) => kv.get(a)),
  sdk("set", ({ kv }, { a }) => kv.set(a, 1)),
  sdk("list", ({ kv }, { a }) => Array.fromAsync(kv.list(a))),
  sdk("atomic, one partition", ({ kv }, { a, b }) => kv.atomic().set(a, 1).set(b, 1).commit()),
  sdk("atomic, two partitions", ({ kv }, { a, far }) => kv.atomic().set(a, 1).set(far, 1).commit()),
  ...transact("one partition", (tx, { a, b }) => addTo(tx, a, b)),
  ...transact("two partitions", (tx, { a, far }) => addTo(tx, a, far)),
  ...transact("list and write", async (tx, { a, b }) => tx.set(b, (await tx.list(a)).length)),
  ...transact("no write", async (tx, { a, far }) => [await tx.get(a), await tx.get(far)]),
  redis("Redis GET", ({ a }) => [["GET", a]]),
  redis("Redis INCR", ({ a }) => [["INCR", a]]),
  redis("Redis script, one key", ({ a }) => [["EVAL", LIMITER, 1, a]]),
  redis("Redis MGET, two partitions", ({ a, far }) => [["MGET", a, far]]),
  redis("Redis MGET, absent keys", ({ a, far }) => [["MGET", `${a}-`, `${far}-`]]),
  redis(
    "Redis MGET, keys that keep changing",
    ({ a, far }) => [["MGET", a, far]],
    undefined,
    ({ a, far }) => [["INCR", a], ["INCR", far]],
  ),
  redis("Redis pipeline of two GETs", ({ a, far }) => [["GET", a], ["GET", `${far}-`]]),
  redis("Redis pipeline of two SETs, one partition", ({ a, b }) => [["SET", a, 1], ["SET", b, 1]]),
  redis(
    "Redis pipeline of two SETs, two partitions",
    ({ a, far }) => [["SET", a, 1], ["SET", far, 1]],
  ),
  redis("Redis MULTI, one partition", ({ a, b }) => multi(["INCR", a], ["INCR", b])),
  redis("Redis MULTI, two partitions", ({ a, far }) => multi(["INCR", a], ["INCR", far])),
];

/** Returns each operation's round trips for the clients of `node`. Rivals write at `leader`. */
async function countAt(context: SdkCluster, node: SimNode, leader: SimNode): Promise<number[]> {
  const [clients, rivals] = [await connectTo(context, node), await connectTo(context, leader)];
  const counts: number[] = [];
  for (const [row, { rival, run }] of OPERATIONS.entries()) {
    const toKey = (partition: number, end: string) =>
      `${findTag(clients, partition)}${node.name}-${row}${end}`;
    const keys = { a: toKey(1, "a"), b: toKey(1, "b"), far: toKey(2, "c") };
    await rivals.redis([["MSET", ...Object.values(keys).flatMap((key) => [key, 1])]]);
    await using _ = rival &&
      repeat(() => rivals.redis(rival(keys)).then(() => sleep(RIVAL_PAUSE_MS)));
    counts.push(await countTrips(clients, keys, run));
  }
  return counts;
}

async function countTrips(clients: Clients, keys: Keys, run: Operation["run"]): Promise<number> {
  let totalMs = 0;
  // Round 0 opens sessions and measures the nodes' distances, and is not counted.
  for (let round = 0; round <= ROUNDS; round++) {
    await sleep(PAUSE_MS);
    const startMs = performance.now();
    await run(clients, keys, round);
    if (round > 0) totalMs += performance.now() - startMs;
  }
  return totalMs / ROUNDS / ROUND_TRIP_MS;
}

/** Runs `program` on three voters at `sites`, with constant delays. */
function withVotersAt(
  sites: IdleOptions["sites"],
  program: (context: SdkCluster, leader: SimNode) => Promise<void>,
): Promise<void> {
  const pairs = [`${HOME} east`, `${HOME} west`, "east west"];
  const roundTripsMs = Object.fromEntries(pairs.map((pair) => [pair, ROUND_TRIP_MS]));
  const options = { nodes: 3, partitions: 2, redis: true, sites, roundTripsMs };
  return withSdkCluster(options, async (context) => {
    const { cluster } = context;
    using _ = new Meter(cluster.network, cluster.nodes);
    const findLeader = () => cluster.nodes.find(({ name }) => cluster.leaderCounts()[name] === 2);
    while (findLeader() === undefined) await sleep(PAUSE_MS);
    await program(context, findLeader()!);
  }, PROGRAM_MS_MAX);
}

export async function measureRoundTrips(): Promise<Row[]> {
  const columns: number[][] = [];
  await withVotersAt({ edge: "east" }, async (context, leader) => {
    const replica = context.cluster.join("edge", "read-replica");
    while (!replica.process?.running?.node.api.ready().ready) await sleep(PAUSE_MS);
    columns.push(await countAt(context, replica, leader));
  });
  await withVotersAt({ n1: "east", n2: "west" }, async (context, leader) => {
    const follower = context.cluster.nodes.find((node) => node !== leader)!;
    for (const node of [leader, follower]) columns.push(await countAt(context, node, leader));
  });
  return OPERATIONS.map(({ name }, row) => (
    { section: ROUND_TRIPS, name, costs: columns.map((counts) => ({ trips: counts[row] })) }
  ));
}
