// The check that the failure of another node loses no Redis reply (invariant:
// forwarded-exactly-once). A sound node may reply UNKNOWN only when its timeout has passed, or
// when it is cut off from the majority, which it must report at once.

import { isHealthy } from "../checks/ground_truth.ts";
import type { SimNode } from "../world/sim_node.ts";
import { type BurstHost, requireThat, type Result } from "./burst.ts";

/** Fraction of its timeout for which a node must try to find out the outcome of a command. */
const TIMEOUT_SHARE = 0.8;

/** Checks the result of a command on `key`, which was sent to `node` without a predecessor. */
export function requireKnownOutcome(
  host: BurstHost,
  node: SimNode,
  key: string,
  { reply, sentMs, repliedMs }: Result,
): void {
  const isEarly = `${reply}`.includes("UNKNOWN") && host.outages.isSound(node, sentMs) &&
    repliedMs - sentMs < TIMEOUT_SHARE * node.config.requestTimeoutMs;
  const isCutOff = node.process?.running?.node.api.isCutOff === true;
  requireThat(
    "a failover loses no reply",
    !isEarly || isCutOff || lacksSpace(host, key, sentMs),
    () => `${key} at ${node.name}, after ${repliedMs - sentMs} ms: ${reply}`,
  );
}

/**
 * Returns whether the partition has needed a voter without disk space, and so rejected a retry at
 * once. That voter may have freed space or lost its vote since, but it still has its replica.
 */
function lacksSpace(host: BurstHost, key: string, sinceMs: number): boolean {
  const { checks: { prober, truth }, outages } = host;
  const partition = prober.findPartition(key);
  const isShort = (node: SimNode) =>
    outages.hasLackedSpace(node, sinceMs) &&
    node.process?.running?.node.hosting.get(partition) !== undefined;
  const voters = truth.listVoterSets(partition).flat();
  return truth.cluster.nodes.some(isShort) &&
    voters.some(({ node }) => !isHealthy(node) || isShort(node));
}
