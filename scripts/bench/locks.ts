// Measures the handover rate of one contended lock that each client releases immediately. Then
// kills nodes while clients increment a counter, and verifies that no increment is lost or
// duplicated.
//
//   deno task bench locks [--seconds 5] [--rounds 3] [--clients 8] [--kills 4]

import { connect } from "../../src/client/mod.ts";
import { TestCluster } from "../support/cluster.ts";
import { sleep } from "../support/wait.ts";
import { alternateRounds, closedLoop, median, ratio } from "./support/measure.ts";
import { readFlags } from "./support/flags.ts";

const HANDOVERS_PER_SECOND_MIN = 300;
const COUNTING_CLIENTS = 64;
/** Delay between a node's recovery and the next kill. */
const CALM_MS = 2000;

const { seconds, rounds, clients, kills } = readFlags({
  seconds: 5,
  rounds: 3,
  clients: 8,
  kills: 4,
});

await using cluster = TestCluster.start({ nodes: 3 });
await cluster.ready(120_000);
await using kv = await connect(cluster.nodes.map(({ http }) => http));

let last = 0;
let written = 0;
const rates = await alternateRounds(rounds, {
  handovers: async () => {
    const { perSecond } = await closedLoop(clients, seconds, async () => {
      await using lease = await kv.lock("handed over");
      if (lease.token <= last) {
        throw new Error(`fencing token ${lease.token} does not exceed ${last}`);
      }
      last = lease.token;
    });
    return perSecond;
  },
  // The baseline is sequential puts, because each handover also waits for one write.
  puts: async () => (await closedLoop(1, seconds, () => kv.set("beside", ++written))).perSecond,
});
const handoverRate = median(rates.handovers);
console.log(
  `${
    handoverRate.toFixed(0)
  } lock handovers per second among ${clients} clients; target at least ` +
    `${HANDOVERS_PER_SECOND_MIN}; ${
      ratio(rates.handovers, rates.puts).toFixed(2)
    } of the sequential put rate`,
);

const counter = kv.counter("counted");
let responded = 0;
let isOver = false;
const counting = Array.from({ length: COUNTING_CLIENTS }, async () => {
  while (!isOver) {
    await counter.add(1, { timeoutMs: 60_000 });
    responded++;
  }
});
for (let i = 0; i < kills; i++) {
  const node = cluster.nodes[i % cluster.nodes.length];
  await sleep(CALM_MS);
  await cluster.kill(node);
  cluster.spawn(node);
  await cluster.ready(120_000);
}
isOver = true;
await Promise.all(counting);
const value = await counter.value();
console.log(
  `${responded} increments were acknowledged across ${kills} kills, and the counter is ${value}`,
);
if (handoverRate < HANDOVERS_PER_SECOND_MIN || value !== BigInt(responded)) Deno.exitCode = 1;
