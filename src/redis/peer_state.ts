// Copies the loaded scripts, the cursors and the history of masters from the other nodes after a
// start. They live only in memory, so a rolling restart would otherwise lose them.

import { Ticker } from "../node/ticker.ts";
import type { RedisContext } from "./context.ts";

const POLL_INTERVAL_MS = 100;
/**
 * Number of rounds after which the node gives up on members that do not respond, because they are
 * down or have no Redis port. The pauses between the rounds double, and add up to 100 s.
 */
const ROUNDS_MAX = 10;

/** Starts the copying. It ends by itself, or when the returned ticker is stopped. */
export function copyPeerState(context: RedisContext): Ticker {
  const { clock, service, scripts, cursors, shares } = context;
  let roundCount = 0;
  let dueMs = 0;
  const copy = async () => {
    dueMs = Infinity;
    const [copiedCount] = await Promise.all([
      scripts.cache.copyLoaded(),
      cursors.copyFromPeers(),
      shares.copyFromPeers(),
    ]);
    dueMs = clock.monotonicMs() + POLL_INTERVAL_MS * 2 ** roundCount++;
    // One peer is not enough, because it may have just started too.
    const isComplete = copiedCount >= service.cluster().members.length - 1;
    if (isComplete || roundCount === ROUNDS_MAX) ticker.stop();
  };
  const ticker = new Ticker(clock, POLL_INTERVAL_MS, () => {
    const mayAsk = service.hasMap && !service.isCutOff;
    if (mayAsk && clock.monotonicMs() >= dueMs) void copy();
  });
  ticker.start();
  return ticker;
}
