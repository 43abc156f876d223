// Tests that contended cross-partition transactions are serializable, share log entries, and starve
// neither each other nor plain requests. Time is virtual, so the results are deterministic.

import { assert, assertEquals } from "@std/assert";
import { HttpClient } from "../../workloads/http_client.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { runContention } from "../../drivers/transfer_load.ts";

for (const mode of ["hot", "scarce", "cas"] as const) {
  Deno.test(`all transfers and bystanders of the ${mode} workload get correct results`, async () => {
    const { errors, commits, entries } = await runContention({
      mode,
      clients: 48,
      durationMs: 300,
    });
    assertEquals(errors, []);
    assert(commits > 0);
    if (mode === "hot") assert(entries < 3 * commits, `${entries} entries, ${commits} commits`);
  });
}

for (const mode of ["soldOut", "ranges"] as const) {
  Deno.test(`the transactions of the ${mode} workload share log entries`, async () => {
    const result = await runContention({ mode, clients: 48, durationMs: 200 });
    const { errors, commits, refusals, entries } = result;
    assertEquals([errors, mode === "soldOut" ? commits : refusals], [[], 0]);
    assert(entries < 4 * (commits + refusals), `${entries} entries, ${commits + refusals} results`);
  });
}

for (const delayMs of [0, 25]) {
  Deno.test(`a wide transaction from ${delayMs} ms away commits among narrow ones`, () => {
    const options = { nodes: 3, partitions: 8, seed: 1 };
    return withIdleCluster(options, async (cluster) => {
      const { scheduler, nodes, network } = cluster;
      const http = new HttpClient(scheduler, new SeededRandom(1));
      // Each narrow client runs at the node that leads both of its keys, and has them to itself.
      const narrow = [0, 0, 1, 1].map((at, i) => {
        const { api } = nodes[at];
        const led = api.dataPartitions().filter((partition) => api.leads(partition)).slice(0, 2);
        return { node: nodes[at], keys: led.map((one) => cluster.findKey(one, `k${i}-`)) };
      });
      for (const other of ["n0", "n1"]) {
        network.slow("n2", other, delayMs);
        network.slow(other, "n2", delayMs);
      }
      const increment = async ({ node, keys }) => {
        const body = JSON.stringify({ then: keys.map((key) => ({ op: "increment", key })) });
        const headers = { "content-type": "application/json", "content-length": `${body.length}` };
        return (await http.send(node, { method: "POST", path: "/txn", headers, body })).kind;
      };
      const outcomes = [];
      let running = 0;
      const repeat = async (client, record) => {
        for (running++; outcomes.length < 2;) record(await increment(client));
        running--;
      };
      for (const client of narrow) repeat(client, () => {});
      await scheduler.runFor(20);
      const wide = { node: nodes[2], keys: narrow.flatMap(({ keys }) => keys) };
      repeat(wide, (outcome) => outcomes.push(outcome));
      await cluster.until("all clients have ended", 20_000, () => running === 0);
      assertEquals(outcomes, ["decided", "decided"]);
    });
  });
}
