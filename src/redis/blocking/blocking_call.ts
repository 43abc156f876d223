// Carries out a command that waits where it finds nothing: tries, waits until one of its keys has changed, tries again.
// Nothing is taken for a client that has gone by then.

import type { Key } from "../../store/types.ts";
import type { Call, Edit } from "../commands/command.ts";
import { WRONG_TYPE } from "../errors.ts";
import { ErrorReply, NO_LIST, type Reply, WrittenReply } from "../protocol/reply.ts";
import { draftOfEdit } from "../execution/drafts.ts";
import { placeOf } from "../execution/transaction.ts";
import type { Waiter } from "./blocked_clients.ts";
import { REDIS_BLOCKING_KEYS_MAX } from "../../base/limits.ts";

/** Timers hold no more; about 24 days. */
const WAIT_MS_MAX = 2 ** 31 - 1;

/** To a command that waits at a node that stops. */
export const UNBLOCKED = new ErrorReply(
  "UNBLOCKED this node stops; nothing was taken: ask another one",
);

const TOO_MANY_KEYS = new ErrorReply(
  `ERR the command would wait for more than the limit of ${REDIS_BLOCKING_KEYS_MAX} keys`,
);

/** How a command waits. */
export interface BlockingCall extends Waiter {
  /** In the order in which they are tried. They may be of several partitions. */
  readonly keys: readonly Key[];
  /** `Infinity`: as long as it takes. */
  readonly timeoutMs: number;
  /** Whether it goes on waiting for a key that has got another type meanwhile. */
  readonly ignoresOtherTypes: boolean;
  /** Words that go on where it is now; absent: its own. */
  words?(): readonly string[];
  /** Tries some of the keys, which are of one partition. Its reply is null or NO_LIST where there is nothing. */
  edit(keys: readonly Key[]): Edit;
}

export async function carryOutBlocking(
  given: Call,
  blockingCall: BlockingCall,
): Promise<Reply> {
  const { client, door } = given;
  const call = { ...given };
  const found = await attempt(call, blockingCall);
  if (found !== undefined) return found;
  if (blockingCall.keys.length > REDIS_BLOCKING_KEYS_MAX) return TOO_MANY_KEYS;
  const place = door.blockedClients.enter(blockingCall);
  const over = Promise.withResolvers<Reply>();
  const { timeoutMs } = blockingCall;
  const timer = timeoutMs === Infinity
    ? undefined
    : door.clock.setTimer(Math.min(timeoutMs, WAIT_MS_MAX), () => over.resolve(NO_LIST));
  client.endWait = over.resolve;
  client.line.watchOver(() => {
    client.isLeaving = true;
    over.resolve(NO_LIST);
  });
  let leavesSomething = false;
  const end = over.promise.then((reply): { reply: Reply } => ({ reply }));
  try {
    for (;;) {
      const ended = await Promise.race([place.rung(), end]);
      if (ended !== undefined) return ended.reply;
      const found = await attempt(call, blockingCall);
      const isOfOtherType = found instanceof ErrorReply && found.text === WRONG_TYPE;
      if (isOfOtherType && blockingCall.ignoresOtherTypes) continue;
      // It may have been rung for one key, and taken from another.
      leavesSomething = found instanceof ErrorReply || blockingCall.keys.length > 1;
      if (found !== undefined) return found;
    }
  } finally {
    place.leave({ leavesSomething });
    timer?.cancel();
    client.endWait = undefined;
  }
}

/** Undefined if there is nothing. Another node may give the call other words to go on with. */
async function attempt(
  call: Call & { words: readonly string[] },
  blockingCall: BlockingCall,
): Promise<Reply | undefined> {
  const { door, client } = call;
  for (const keys of byPartition(call, blockingCall.keys)) {
    const edit = blockingCall.edit(keys);
    const drafted = await door.draft(client, placeOf(call, edit.keys)!, {
      ...draftOfEdit(edit),
      errand: { call, noteWords: (words) => call.words = words },
    });
    if (!drafted.ok) return door.refusal(client, drafted, keys[0]);
    const { reply } = drafted;
    const isNothing = reply instanceof WrittenReply && reply.isNothing;
    if (!isNothing && reply !== null && reply !== NO_LIST) return reply;
  }
  return undefined;
}

/** Neighbours of one partition together, in their order. */
function byPartition({ door }: Call, keys: readonly Key[]): Key[][] {
  const runs: Key[][] = [];
  for (const key of keys) {
    const last = runs.at(-1);
    const partition = door.service.partitionOf(key);
    if (last !== undefined && door.service.partitionOf(last[0]) === partition) last.push(key);
    else runs.push([key]);
  }
  return runs;
}
