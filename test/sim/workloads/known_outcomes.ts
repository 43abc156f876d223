// The check that the failure of another node loses no Redis reply (invariant:
// forwarded-exactly-once). A sound node may reply UNKNOWN only when its timeout has passed, or
// when it is cut off from the majority, which it must report at once. The timeout must not pass
// if majorities hold and the elections take only a part of it.

import { isHealthy } from "../checks/ground_truth.ts";
import { countWaiver } from "../checks/tally.ts";
import type { SimNode } from "../world/sim_node.ts";
import type { FailedRequest } from "./api/environment.ts";
import { type BurstHost, requireThat, type Result } from "./burst.ts";

/** Fraction of its timeout for which a node must try to find out the outcome of a command. */
const TIMEOUT_SHARE = 0.8;
/** Fraction of a timeout that elections may take. The rest is for a retry and its commit. */
const ELECTION_SHARE = 0.4;

/** Describes an UNKNOWN reply of any command, if only short elections have delayed that command. */
export function findLostReply(
  { checks: { prober, truth }, env, outages }: BurstHost,
  message: string,
  { node, keys, elapsedMs }: FailedRequest = {},
): string | undefined {
  if (!message.startsWith("UNKNOWN") || node === undefined || elapsedMs === undefined) return;
  const sentMs = truth.nowMs - elapsedMs;
  const groups = keys?.map((key) => prober.findPartition(key)) ?? truth.groups;
  if (!outages.isSound(node, sentMs) || !outages.haveKeptMajority(groups, sentMs)) return;
  const { requestTimeoutMs } = env.nodes[0].config;
  const electionsMs = outages.measureElectionsMs(groups, sentMs);
  if (electionsMs > ELECTION_SHARE * requestTimeoutMs) return;
  // A node recovers the reply of a read in a lost batch from the watch history, which is shrunk.
  if (elapsedMs < TIMEOUT_SHARE * requestTimeoutMs) {
    return void countWaiver("an UNKNOWN that the Redis page lists");
  }
  return `${node.name}, after ${Math.round(elapsedMs)} ms with elections of ` +
    `${Math.round(electionsMs)} ms: ${message}`;
}

/** Checks the result of a command on `key`, which was sent to `node` without a predecessor. */
export function requireKnownOutcome(
  host: BurstHost,
  node: SimNode,
  key: string,
  { reply, sentMs, repliedMs }: Result,
): void {
  const isEarly = `${reply}`.includes("UNKNOWN") && host.outages.isSound(node, sentMs) &&
    repliedMs - sentMs < TIMEOUT_SHARE * node.config.requestTimeoutMs;
  if (!isEarly) return;
  const partition = host.checks.prober.findPartition(key);
  if (node.process?.running?.node.api.isCutOffFrom([partition])) return;
  requireThat(
    "a failover loses no reply",
    lacksSpace(host, key, sentMs),
    () => `${key} at ${node.name}, after ${repliedMs - sentMs} ms: ${reply}`,
  );
  countWaiver("an UNKNOWN that the Redis page lists");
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
