// A scenario for the invariant pools-spread-no-failure. All nodes send transactions without
// idempotency keys, and one node fails while their batches are in flight.
//
// `deno run -A test/sim/themes/contention/single_failure.ts FIRST_SEED COUNT` runs many seeds.

import { assert, assertEquals } from "@std/assert";
import { openRequest } from "../../../../src/node/peer/peer_codec.ts";
import { readTxnRequest } from "../../../../src/node/peer/txn_forwarding_codec.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { add, OPTIONS, txn, withServices } from "../../drivers/service_calls.ts";

const CLIENTS = 12;
/** The timeouts of transactions without a hot key. The short ones end before a failover does. */
const TIMEOUTS_MS = [300, 1000, 2000, 2500, 5000, 5000];

/** Each function makes a node fail, for longer than the scenario lasts unless it restarts it. */
export const FAILURES = {
  crash: (node) => node.crash(),
  restart(node, { scheduler }) {
    node.crash();
    scheduler.schedule(20, () => node.start());
  },
  stop: (node) => node.stop(() => {}),
  pause: (node) => node.process.incarnation.pause(),
  isolate(node, { network, nodes }) {
    network.partition([node.name], nodes.filter((one) => one !== node).map(({ name }) => name));
  },
  mute(node, { network, nodes }) {
    for (const { name } of nodes) if (name !== node.name) network.dropPackets(node.name, name);
  },
  stall: (node) => node.slowSyncs(60_000, 60_000),
};

/** Returns the delays of the transactions that met the failure only through a shared batch. */
export async function runSingleFailure(seed: number, kind?: string): Promise<number[]> {
  const random = new SeededRandom(seed);
  const options = { seed, nodes: 3 + random.int(7), partitions: 4 + random.int(6) };
  const failure = kind ?? random.pick(Object.keys(FAILURES));
  const name = `seed ${seed}, ${failure}`;
  const delaysMs = [];
  await ignoringProcessExit(() =>
    withServices(options, async ({ apis, cluster, key, repeat, sleep, timed }) => {
      if (random.chance(0.2)) await apis[0].administration.placeLeaders("gathered", 1000);
      // Nodes learn the leaders of other nodes' partitions within two seconds.
      await sleep(2100);
      const victim = random.int(options.nodes);
      const survivors = apis.toSpliced(victim, 1);
      const exposed = new Set<string>();
      const { nodeId } = cluster.nodes[victim].process.running.node;
      // A transaction that is sent to the failing node for coordination has no guarantee.
      for (const { router } of survivors) {
        const sendOnce = router.sendOnce.bind(router);
        router.sendOnce = (to, operation, timeoutMs) => {
          const { command } = readTxnRequest(openRequest(operation.encode()).reader);
          if (to === nodeId) exposed.add(command.then[0].key);
          return sendOnce(to, operation, timeoutMs);
        };
      }
      const tags = apis[0].dataPartitions().map((partition) => `{${key("k", partition)}}`);
      const sent = [];
      let pauseMs = 0;
      const load = repeat(CLIENTS, async (client) => {
        const first = random.int(options.partitions);
        const second = (first + 1 + random.int(options.partitions - 1)) % options.partitions;
        const partitions = [first + 1, second + 1];
        const keys = partitions.map((partition) => `${tags[partition - 1]}${sent.length}`);
        const hot = random.chance(0.2) ? [tags[first]] : [];
        const timeoutMs = hot.length > 0 ? OPTIONS.timeoutMs : random.pick(TIMEOUTS_MS);
        const request = { partitions, keys, timeoutMs, response: undefined };
        sent.push(request);
        const command = txn([...keys, ...hot].map((one) => add(one)));
        const api = survivors[client % survivors.length];
        request.response = await timed(api.transact(command, undefined, { ...OPTIONS, timeoutMs }));
        if (pauseMs > 0) await sleep(pauseMs);
      });
      await sleep(15 + 25 * random.float());
      pauseMs = 400;
      const hosted = cluster.replicas([cluster.nodes[victim]]).map(({ partition }) => partition);
      const findLeader = (partition) => survivors.find((api) => api.leads(partition));
      const leaders = hosted.map(findLeader);
      FAILURES[failure](cluster.nodes[victim], cluster);
      await sleep(1500);
      await load.stop();
      // These include the partitions whose leader tried to hand over to the failed node.
      const failedOver = hosted.filter((one, i) => !leaders[i] || leaders[i] !== findLeader(one));

      // The read also shows that no key stays locked.
      const allKeys = sent.flatMap(({ keys }) => keys);
      const read = await survivors[0].readAtomically(allKeys, { ...OPTIONS, timeoutMs: 15_000 });
      assert(read.ok, `${name}: ${read.detail}`);
      for (const [i, { partitions, keys, timeoutMs, response }] of sent.entries()) {
        // A follower's failure can delay its own partitions for longer than the least timeout.
        const failing = timeoutMs === TIMEOUTS_MS[0] ? hosted : failedOver;
        const isBystander = !exposed.has(keys[0]) &&
          !partitions.some((one) => failing.includes(one));
        // A stalled leader is replaced so late that an aborted batch has no time to start again.
        const isSpared = response.ok || failure === "stall" && response.outcome === "none";
        if (isBystander) assert(isSpared, `${name}: ${response.outcome}: ${response.detail}`);
        if (isBystander && response.ms > 100) delaysMs.push(response.ms);
        const counts = read.records.slice(2 * i, 2 * i + 2).map((one) => Number(one?.value ?? 0));
        const isApplied = response.ok || response.outcome === "unknown" && counts[0] > 0;
        assertEquals(counts, isApplied ? [1, 1] : [0, 0], name);
      }
    })
  );
  return delaysMs;
}

if (import.meta.main) {
  const [first, count] = Deno.args.map(Number);
  const delaysMs = [];
  for (let seed = first; seed < first + count; seed++) {
    delaysMs.push(...await runSingleFailure(seed));
  }
  console.log(
    `${count} seeds passed, in which ${delaysMs.length} bystanders outwaited a failure, ` +
      `for up to ${Math.round(Math.max(0, ...delaysMs))} ms`,
  );
}
