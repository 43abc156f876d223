// Reserves memory for the reply of one optimistic command, which may be executed several times. An
// execution whose reply does not fit is discarded before it commits (`../connection/reply_memory.ts`).
//
// The clients of a crowd usually send the same request. While replies wait, the size of the last
// one therefore stands for the next, which then waits without having been built.

import { CONNECTION_ALLOWANCE_BYTES } from "../../base/limits.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import { countElements, measureReply } from "../../redis_data/resp/reply_encoder.ts";
import type { ReplyMemory } from "../connection/reply_memory.ts";
import { Reroute } from "../speculation/speculation_error.ts";
import {
  type Attempt,
  DEFERRED,
  type Forwardable,
  isReturned,
  type SpeculativeCommand,
} from "../speculation/speculative_command.ts";
import { andThen } from "../speculation/slices.ts";

/** Memory of the objects of one element of a reply, beside its bytes. */
const ELEMENT_BYTES = 64;

/** The last request of each node whose reply did not fit, by the node's budget. */
const lastDeferred = new WeakMap<
  object,
  { readonly words: readonly string[]; readonly sizeBytes: number }
>();

/** The state that a command keeps between its executions. */
export interface ReplyClaim {
  /** The memory that it has reserved, which lasts while `settledCount` is that of the connection. */
  reservedBytes?: number;
  settledCount?: number;
  /** The memory that it must wait for, if its last execution was deferred for that. */
  wantedBytes?: number;
  readonly forwardable?: Forwardable | undefined;
}

/** Returns the memory of a built reply whose bytes take `sizeBytes`. */
export function measureReplyMemory(reply: Reply, sizeBytes: number): number {
  if (sizeBytes <= CONNECTION_ALLOWANCE_BYTES) return sizeBytes;
  // No element is encoded in fewer than four bytes.
  return sizeBytes + ELEMENT_BYTES * Math.min(countElements(reply), sizeBytes >>> 2);
}

function measureReserved(memory: ReplyMemory, claim: ReplyClaim): number {
  return claim.settledCount === memory.settledCount ? claim.reservedBytes! : 0;
}

function recordReserved(memory: ReplyMemory, claim: ReplyClaim, sizeBytes: number): void {
  claim.reservedBytes = sizeBytes;
  claim.settledCount = memory.settledCount;
  claim.wantedBytes = 0;
}

/** Returns whether the claim has got the size. If not, it wants that size. */
function tryResize(memory: ReplyMemory, claim: ReplyClaim, sizeBytes: number): boolean {
  const fits = memory.tryReserve(sizeBytes - measureReserved(memory, claim));
  if (fits) recordReserved(memory, claim, sizeBytes);
  else claim.wantedBytes = sizeBytes;
  return fits;
}

/** Reserves the size that the reply is expected to have. Returns false if that does not fit. */
export function tryClaimExpected(memory: ReplyMemory, claim: ReplyClaim): boolean {
  if (claim.wantedBytes) return tryResize(memory, claim, claim.wantedBytes);
  if (!memory.budget.isOverdrawn || measureReserved(memory, claim) > 0) return true;
  const last = lastDeferred.get(memory.budget);
  const words = claim.forwardable?.call.words ?? [];
  const isSame = last?.words.length === words.length &&
    last.words.every((word, i) => word === words[i]);
  return !isSame || tryResize(memory, claim, last.sizeBytes);
}

/** Reserves the memory of a reply whose bytes take `sizeBytes`. Throws `Reroute`. */
export function claimReply(
  memory: ReplyMemory,
  claim: ReplyClaim,
  reply: Reply,
  sizeBytes: number,
): void {
  const memoryBytes = measureReplyMemory(reply, sizeBytes);
  memory.budget.countChurn(memoryBytes);
  if (tryResize(memory, claim, memoryBytes)) return;
  // EXEC does not show what it reads, and a long request must not be retained.
  const words = claim.forwardable?.call.words ?? [];
  if (words.length > 1 && measureReply(words, 2) <= CONNECTION_ALLOWANCE_BYTES) {
    lastDeferred.set(memory.budget, { words, sizeBytes: memoryBytes });
  }
  throw new Reroute("deferred");
}

/** Waits for the memory that a deferred command wants. */
export async function awaitClaim(memory: ReplyMemory, claim: ReplyClaim): Promise<void> {
  await memory.reserve(claim.wantedBytes!);
  recordReserved(memory, claim, claim.wantedBytes!);
}

/** Attempts a command outside a pipeline, and again whenever its reply has had to wait. */
export async function attemptWithClaim(
  memory: ReplyMemory,
  command: SpeculativeCommand,
  attempt: (command: SpeculativeCommand) => Promise<Attempt>,
): Promise<Attempt> {
  const claim: ReplyClaim = { forwardable: command.forwardable };
  const mustWait = () => !tryClaimExpected(memory, claim);
  const execute: SpeculativeCommand["execute"] = (txn) => {
    if (mustWait()) throw new Reroute("deferred");
    return andThen(command.execute(txn), (reply) => {
      claimReply(memory, claim, reply, measureReply(reply, 2));
      return reply;
    });
  };
  const findObjection = () => mustWait() ? DEFERRED : undefined;
  for (;;) {
    const result = await attempt({ ...command, execute, findObjection });
    if (!isReturned(result) || !claim.wantedBytes) return result;
    await awaitClaim(memory, claim);
  }
}
