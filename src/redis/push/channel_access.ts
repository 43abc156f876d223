// Decides which channels a principal may listen to. The prefixes that it may read also limit channel
// names. Keyspace notifications and invalidations use channels that every reader may subscribe to;
// those are filtered by the key that each message is about.

import { allowsRead, type Principal, widenForRead } from "../../auth/mod.ts";
import type { Key } from "../../store/types.ts";
import { prefixOfDatabase } from "../../redis_data/databases.ts";
import { literalPrefix } from "../glob.ts";

/** The channel on which RESP2 clients receive redirected invalidations. */
export const INVALIDATION_CHANNEL = "__redis__:invalidate";
/** The channel on which Sentinel clients learn of a failover. */
export const SWITCH_MASTER_CHANNEL = "+switch-master";
/** The start of the names of all notification channels. */
export const NOTIFICATION_PREFIX = "__key";

const KEYSPACE_CHANNEL = /^__keyspace@(\d{1,2})__:(.*)$/s;

/** Returns the store key, or the start of one, that a `__keyspace@N__:` name refers to. */
function parseKeyspaceName(name: string): Key | undefined {
  const match = KEYSPACE_CHANNEL.exec(name);
  return match === null ? undefined : prefixOfDatabase(Number(match[1])) + match[2];
}

/** Returns whether the name is within the readable prefixes, so that PUBSUB may list it. */
export function mayKnowName(principal: Principal | undefined, name: string): boolean {
  if (principal === undefined || allowsRead(principal, name)) return true;
  const key = parseKeyspaceName(name);
  return key !== undefined && allowsRead(principal, key);
}

export function maySubscribe(
  principal: Principal | undefined,
  name: string,
  isPattern: boolean,
): boolean {
  const start = isPattern ? literalPrefix(name) : name;
  if (mayKnowName(principal, start) || start === INVALIDATION_CHANNEL) return true;
  if (!isPattern) return name.startsWith("__keyevent@") || name === SWITCH_MASTER_CHANNEL;
  const key = parseKeyspaceName(start);
  // A pattern that could match none of the principal's keys is rejected, not left silent.
  return key === undefined
    ? start.startsWith(NOTIFICATION_PREFIX)
    : widenForRead(principal).prefixes!.some((prefix) => prefix.startsWith(key));
}

/** @param key the store key that a notification is about; undefined for a published message */
export function mayReceive(
  principal: Principal | undefined,
  channel: string,
  key: Key | undefined,
): boolean {
  if (principal === undefined || allowsRead(principal, key ?? channel)) return true;
  // A prefix such as `__keyspace@0__:app/` grants the notifications of `app/` without its keys.
  return key !== undefined &&
    widenForRead(principal).prefixes!.some((prefix) =>
      channel.startsWith(prefix) && Boolean(KEYSPACE_CHANNEL.exec(prefix)?.[2])
    );
}
