// Retry loop of blocking commands: attempt the command, wait until one of its keys changes, and
// attempt it again. No new attempt starts once the client is known to have disconnected.

import type { Key } from "../../store/types.ts";
import type { BlockingCall, Call } from "../commands/command.ts";
import { WRONG_TYPE } from "../errors.ts";
import { EncodedReply, ErrorReply, NULL_ARRAY, type Reply } from "../../redis_data/resp/reply.ts";
import { type ForwardableCommand, routeKeys } from "../pipeline/command_speculation.ts";
import { listPartitions, runInOrder } from "../pipeline/connection_order.ts";
import { fromCollectionAccess } from "../speculation/speculative_command.ts";
import { REDIS_BLOCKING_KEYS_MAX } from "../../base/limits.ts";

/** Maximum timer delay, about 24.8 days. */
const WAIT_MS_MAX = 2 ** 31 - 1;

/** Reply to a blocked command when the node shuts down. */
export const UNBLOCKED = new ErrorReply(
  "UNBLOCKED this node is shutting down; no element was consumed, retry on another node",
);

const TOO_MANY_KEYS = new ErrorReply(
  `ERR the command would wait for more than the limit of ${REDIS_BLOCKING_KEYS_MAX} keys`,
);

export async function executeBlocking(
  given: Call,
  blockingCall: BlockingCall,
): Promise<Reply> {
  const { client, context } = given;
  const call = { ...given };
  const found = await attempt(call, blockingCall);
  if (found !== undefined) return found;
  if (blockingCall.keys.length > REDIS_BLOCKING_KEYS_MAX) return TOO_MANY_KEYS;
  const waiter = context.blockedClients.enter(blockingCall);
  const over = Promise.withResolvers<Reply>();
  const { timeoutMs } = blockingCall;
  const timer = timeoutMs === Infinity
    ? undefined
    : context.clock.setTimer(Math.min(timeoutMs, WAIT_MS_MAX), () => over.resolve(NULL_ARRAY));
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
      const ended = await Promise.race([waiter.waitForWakeup(), end]);
      if (ended !== undefined) return ended.reply;
      const found = await attempt(call, blockingCall);
      const isOfOtherType = found instanceof ErrorReply && found.text === WRONG_TYPE;
      if (isOfOtherType && blockingCall.ignoresOtherTypes) continue;
      // The client may have been woken for one key and have consumed from another.
      leavesSomething = found instanceof ErrorReply || blockingCall.keys.length > 1;
      if (found !== undefined) return found;
    }
  } finally {
    waiter.leave({ leavesSomething });
    timer?.cancel();
    client.endWait = client.blockedOn = undefined;
  }
}

/**
 * Makes one attempt, and returns undefined if there is no data. If the command is forwarded, the
 * other node may replace `call.words` for later attempts.
 */
async function attempt(
  call: Call & { words: readonly string[] },
  blockingCall: BlockingCall,
): Promise<Reply | undefined> {
  const { context, client } = call;
  for (const keys of byPartition(call, blockingCall.keys)) {
    const edit = blockingCall.edit(keys);
    const forwardable: ForwardableCommand = { call, noteWords: (words) => call.words = words };
    const speculate = () =>
      context.speculate(client, routeKeys(call, edit.keys)!, {
        ...fromCollectionAccess(edit),
        forwardable,
        // The leader would try all keys of the command, not only this run.
        offload: { isAllowed: () => keys.length === blockingCall.keys.length && !client.isLeaving },
      });
    const result = await runInOrder(call, listPartitions(call, edit.keys), speculate);
    if (!result.ok) return context.failureToReply(client, result, keys[0]);
    const { reply } = result;
    const isNothing = reply instanceof EncodedReply && reply.isNothing;
    if (!isNothing && reply !== null && reply !== NULL_ARRAY) return reply;
  }
  return undefined;
}

/** Splits keys into consecutive runs that share a partition. */
function byPartition({ context }: Call, keys: readonly Key[]): Key[][] {
  const runs: Key[][] = [];
  for (const key of keys) {
    const last = runs.at(-1);
    const partition = context.service.partitionOf(key);
    if (last !== undefined && context.service.partitionOf(last[0]) === partition) last.push(key);
    else runs.push([key]);
  }
  return runs;
}
