// Mutants of the handling of partial failures: relays, leader handover and fault tolerance.

import { killedBy, type Mutant } from "../types.ts";

const relayTest = killedBy("test/transport/relay_test.ts");
const availabilityTest = killedBy("test/sim/scenarios/partial/availability_long_test.ts");
const SCENARIO = "deno test -A --no-check test/sim/scenarios/partial/scenario_long_test.ts";

export const PARTIAL_FAILURE_MUTANTS: readonly Mutant[] = [
  {
    name: "broken-link-is-not-relayed",
    breaks: "a node that reaches a majority through one peer serves every partition",
    recipe: SCENARIO,
    file: "src/transport/transport.ts",
    target: "if (dialsDirectly(broken, target))",
    replacement: "if (dialsDirectly(broken, target) && target === nodeId)",
  },
  {
    name: "relay-left-before-it-is-drained",
    breaks: "a link returns to the direct path without losing a frame",
    recipe: relayTest("reordering"),
    file: "src/transport/outbound_link.ts",
    target: "      standing.queue = new SendQueue(PEER_QUEUE_BYTES_MAX);\n",
    replacement: "      standing.queue = new SendQueue(PEER_QUEUE_BYTES_MAX);\n      onDone();\n",
  },
  {
    name: "relay-serves-strangers",
    breaks: "a node relays only between members",
    recipe: relayTest("members"),
    file: "src/transport/transport.ts",
    target: "this.#outbound.has(session.nodeId)",
    replacement: "this.#outbound.size > 0",
  },
  {
    name: "leader-stays-behind-broken-links",
    breaks: "leaders move to well-connected nodes",
    recipe: availabilityTest("gather"),
    file: "src/node/cluster/placement/leader_handover.ts",
    target: "&& !linkCosts.lasting().has(nodeId)",
    replacement: "&& !linkCosts.lasting().has(nodeId + nodeId)",
  },
  {
    name: "balancing-ignores-broken-links",
    breaks: "leaders stay on well-connected nodes",
    recipe: availabilityTest("gather"),
    file: "src/partition/leader_balance.ts",
    target: "status.linkCosts.get(nodeId)?.relayed ?? 0",
    replacement: "0",
  },
  {
    name: "retry-joins-the-backlog",
    breaks: "a retry is not appended while its first copy waits",
    recipe: killedBy("test/sim/scenarios/cluster/bursts_long_test.ts")("timed"),
    file: "src/node/serving/write_backlog.ts",
    target: "if (index === undefined) return false;",
    replacement: "if (index === undefined || index > 0) return false;",
  },
  {
    name: "leader-stays-on-a-stalled-disk",
    breaks: "a node with a stalled disk hands over all its groups",
    recipe: availabilityTest("stalled"),
    file: "src/node/cluster/placement/leader_handover.ts",
    target: "if (!wal.diskSlow) this.#lastFastMs",
    replacement: "if (wal.diskSlow || nowMs > 0) this.#lastFastMs",
  },
  {
    name: "counts-on-a-relay-that-stops",
    breaks: "stopping nodes that the check allows leaves every group writable",
    recipe: SCENARIO,
    file: "src/node/report/link_graph.ts",
    target: "!stopped.has(via) &&",
    replacement: "stopped.size >= 0 &&",
  },
  {
    name: "counts-on-a-stalled-disk",
    breaks: "stopping nodes that the check allows leaves every group writable",
    recipe: "deno test -A --no-check test/node/report/tolerance_test.ts",
    file: "src/node/report/tolerance.ts",
    target: "!findReportedFault(reports, ref.nodeId) &&",
    replacement: "",
  },
  {
    name: "meta-majority-in-one-zone",
    breaks: "the meta group survives a zone whenever the layout allows it",
    recipe: killedBy("test/sim/scenarios/partial/tolerance_long_test.ts")("crowded"),
    file: "src/partition/failure_domains.ts",
    target: "Math.min(size, voters >> 1)",
    replacement: "Math.min(size, voters)",
  },
  {
    name: "voters-counted-by-zone-alone",
    breaks: "no-host-majority",
    recipe: killedBy("test/sim/scenarios/partial/hosts_long_test.ts")("uneven"),
    file: "src/partition/failure_domains.ts",
    target: 'fitVoters(active, "host", target)',
    replacement: 'fitVoters(active, "zone", target)',
  },
  {
    name: "repair-crowds-one-host",
    breaks: "no-host-majority",
    recipe: killedBy("test/sim/scenarios/partial/hosts_long_test.ts")("blocked"),
    file: "src/partition/plan.ts",
    target: " && this.#findHostBlocker(partition, target, except) === undefined",
    replacement: "",
  },
  {
    name: "dead-members-count-as-voters",
    breaks: "a cluster tolerates as many failures as its living nodes allow",
    seenIn: "the planner of version 0.4, which a third replaced machine brought to a halt",
    recipe: killedBy("test/sim/themes/fleet/replacements_long_test.ts")("outlives"),
    file: "src/partition/census.ts",
    target: "!isOut(nodeId) || absentVoters.includes(nodeId)",
    replacement: "!isOut(nodeId) || absentVoters.length >= 0",
    also: {
      file: "src/partition/plan.ts",
      target: "      this.#dropDead(partition);\n      this.#grow(partition);\n",
      replacement: `      if (partition < 0) (this.#dropDead(partition), this.#grow(partition));
      const { votersMin } = this.#findQuota(partition, []);
      while (this.#layout.holders(partition).length < votersMin) {
        const target = this.#findTarget(partition);
        if (target === -1) break;
        this.#layout.add(partition, target);
        this.#touch(partition, "grow");
      }
`,
    },
  },
  {
    name: "idle-disk-is-not-probed",
    breaks: "stopping nodes that the check allows leaves every group writable",
    recipe: killedBy("test/sim/scenarios/partial/tolerance_long_test.ts")("nothing"),
    file: "src/node/report/disk_probe.ts",
    target: "wal.diskLow || stopping.aborted",
    replacement: "wal.diskLow || !stopping.aborted",
  },
  {
    name: "isolated-node-keeps-sentinel-clients",
    breaks: "Sentinel clients leave a node that has no majority",
    recipe: killedBy("test/sim/scenarios/partial/sentinel_long_test.ts")("isolated"),
    file: "src/redis/cut_off.ts",
    target: "closesAll && !client.isClusterMode",
    replacement: "closesAll && client.isClusterMode",
  },
];
