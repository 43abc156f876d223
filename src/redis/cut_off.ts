// Handling of Redis clients on a cut-off node (invariant: cut-off-is-one-state). Commands on keys
// already fail elsewhere. This module interrupts waits that would otherwise hang, and disconnects
// the clients that fail over only when their connection closes.
//
// A connection that has sent READONLY accepts stale data, and keeps its subscriptions.

import type { PartitionId } from "../base/ids.ts";
import { CUT_OFF } from "../node/service.ts";
import { Ticker } from "../node/ticker.ts";
import { CommandError } from "../redis_data/command_error.ts";
import type { Client } from "./client.ts";
import type { RedisContext } from "./context.ts";
import { failureReply } from "./errors.ts";

/** Interval between checks. It also paces a client that keeps reconnecting. */
const CHECK_INTERVAL_MS = 1000;

const CUT_OFF_REPLY = failureReply(CUT_OFF);

/** Rejects a command that needs no leader, but whose reply would mislead on a cut-off node. */
export function rejectIfCutOff(context: RedisContext, client: Client): void {
  if (context.service.isCutOff && !client.isReadOnly) throw new CommandError(CUT_OFF_REPLY.text);
}

/**
 * Returns whether Sentinel clients should look for a master that reaches more partitions. They look
 * like any other client. A read replica is never their master.
 */
function turnsAwaySentinelClients({ sentinel, service }: RedisContext): boolean {
  return sentinel.isInUse && !service.isReadReplica && service.hasMap &&
    service.isCutOffFrom(service.dataPartitions());
}

/**
 * Closes the connection of a client that greets a cut-off sentinel. Lettuce queries only the first
 * sentinel whose handshake succeeds, and redis-py skips a sentinel only if the connection fails.
 */
export function closeIfTurnedAway(context: RedisContext, client: Client): void {
  if (turnsAwaySentinelClients(context)) client.line.close();
}

/** Starts the checks, which run until the returned ticker is stopped. */
export function monitorCutOff(context: RedisContext): Ticker {
  const { clock, sentinel, service, tracking } = context;
  let lost = new Set<PartitionId>();
  const check = () => {
    const before = lost;
    lost = new Set(service.dataPartitions().filter((one) => service.isCutOffFrom([one])));
    // Even a node in the majority misses the changes of a partition that a minority serves.
    if (!lost.isSubsetOf(before)) tracking.missed();
    if (lost.size > 0) endWaits(context);
  };
  const ticker = new Ticker(clock, CHECK_INTERVAL_MS, () => {
    sentinel.check();
    check();
  });
  ticker.start(() => service.onCutOffChange(check));
  return ticker;
}

function endWaits(context: RedisContext): void {
  const { service } = context;
  const closesAll = turnsAwaySentinelClients(context);
  for (const client of [...context.clients()]) {
    // Without a reply, a Sentinel client sends its pending commands again to the new master.
    if (closesAll && !client.isClusterMode) client.line.close();
    const partitions = client.blockedOn?.map((key) => service.partitionOf(key));
    if (partitions && service.isCutOffFrom(partitions)) client.endWait?.(CUT_OFF_REPLY);
    // A subscriber gets no error, because libraries drop a subscription that they cannot renew.
    if (service.isCutOff && client.isSubscribed && !client.isReadOnly) void client.line.finish();
  }
}
