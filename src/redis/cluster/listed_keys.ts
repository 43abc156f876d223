// Suspends the redirects of the cluster port for a client that works through listed keys. Libraries
// do so on the connection of one master, where they do not follow MOVED. They choose the master that
// has listed a key, or the key's master by slots that may be outdated.

import { REDIS_SHARES_KEPT_MS } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Client } from "../client.ts";
import type { MasterShares } from "./master_shares.ts";

/** The commands that libraries route by slot themselves. All others still correct a client's slots. */
const SELF_ROUTED = /^(?:mget|del|unlink)$/i;

/** Lets a client use the keys that this node has listed for it, but does not lead. */
export function suspendRedirects(client: Client, clock: Clock): void {
  client.forwardsUntilMs = clock.monotonicMs() + REDIS_SHARES_KEPT_MS;
}

/** Decides whether the client's next pipeline is redirected. No command may be in flight. */
export function updateRedirects(
  client: Client,
  requests: readonly { readonly words: readonly string[] }[],
  { clock, shares }: { readonly clock: Clock; readonly shares: MasterShares },
): void {
  if (!client.isClusterMode || client.transaction !== undefined) return;
  const nowMs = clock.monotonicMs();
  if (nowMs < (client.forwardsUntilMs ?? -Infinity)) return;
  const mayUseListed = shares.isInUse && requests.some(({ words }) => SELF_ROUTED.test(words[0]));
  client.forwardsUntilMs = mayUseListed ? nowMs : undefined;
}
