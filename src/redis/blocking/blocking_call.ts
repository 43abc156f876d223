// Retry loop of blocking commands: attempt the command, wait until one of its keys changes, and
// attempt it again. No new attempt starts once the client is known to have disconnected.

import type { BlockingCall, Call } from "../commands/command.ts";
import { WRONG_TYPE } from "../errors.ts";
import { ErrorReply, NULL_ARRAY, type Reply } from "../../redis_data/resp/reply.ts";
import { REDIS_BLOCKING_KEYS_MAX } from "../../base/limits.ts";
import { attempt, NoData } from "./attempt.ts";

/** Maximum timer delay, about 24.8 days. */
const WAIT_MS_MAX = 2 ** 31 - 1;
/** Interval between attempts while a partition is skipped, whose return wakes no client. */
const SKIPPED_RETRY_MS = 1000;

/** Reply to a blocked command when the node shuts down. */
export const UNBLOCKED = new ErrorReply(
  "UNBLOCKED this node is shutting down; no element was consumed, retry on another node",
);

const SKIPPED = new ErrorReply(
  "CLUSTERDOWN the partition of a stream has no majority, and the other streams have no entries",
);

const TOO_MANY_KEYS = new ErrorReply(
  `ERR the command would wait for more than the limit of ${REDIS_BLOCKING_KEYS_MAX} keys`,
);

const TOO_MANY_CLIENTS = new ErrorReply(
  "ERR max number of clients reached: this node has no memory for more that are blocked",
);

export async function executeBlocking(
  given: Call,
  blockingCall: BlockingCall,
): Promise<Reply> {
  const { client, context } = given;
  const call = { ...given };
  let found = await attempt(call, blockingCall, false);
  if (!(found instanceof NoData)) return found;
  if (blockingCall.keys.length > REDIS_BLOCKING_KEYS_MAX) return TOO_MANY_KEYS;
  if (client.line.mayBlock?.() === false) return TOO_MANY_CLIENTS;
  const waiter = context.blockedClients.enter(blockingCall);
  const over = Promise.withResolvers<Reply>();
  // No closure may capture `found`. The connection keeps its callback after the reply has been sent
  // and has left the budget, and all closures of a function share their captured variables.
  let { hasSkipped } = found;
  const timeOut = () => over.resolve(hasSkipped ? SKIPPED : NULL_ARRAY);
  const { timeoutMs } = blockingCall;
  const timer = timeoutMs === Infinity
    ? undefined
    : context.clock.setTimer(Math.min(timeoutMs, WAIT_MS_MAX), timeOut);
  client.endWait = over.resolve;
  client.blockedOn = blockingCall.keys;
  client.line.watchForDisconnect(() => {
    client.isLeaving = true;
    over.resolve(NULL_ARRAY);
  });
  let leavesSomething = false;
  const end = over.promise.then((reply): { reply: Reply } => ({ reply }));
  try {
    for (;;) {
      const retry = hasSkipped
        ? context.clock.setTimer(SKIPPED_RETRY_MS, () => waiter.wake())
        : undefined;
      const ended = await Promise.race([waiter.waitForWakeup(), end]);
      retry?.cancel();
      if (ended !== undefined) return ended.reply;
      // One entry of a stream wakes all of its readers.
      const turn = blockingCall.servesAllKeys ? client.line.awaitTurn?.() : undefined;
      const endedSince = turn && await Promise.race([turn, end]);
      if (endedSince) {
        leavesSomething = true;
        return endedSince.reply;
      }
      found = await attempt(call, blockingCall, true);
      hasSkipped = found instanceof NoData && found.hasSkipped;
      const isOfOtherType = found instanceof ErrorReply && found.text === WRONG_TYPE;
      if (isOfOtherType && blockingCall.ignoresOtherTypes) continue;
      // The client may have been woken for one key and have consumed from another.
      leavesSomething = found instanceof ErrorReply || blockingCall.keys.length > 1;
      if (!(found instanceof NoData)) return found;
    }
  } finally {
    waiter.leave({ leavesSomething });
    timer?.cancel();
    client.endWait = client.blockedOn = undefined;
  }
}
