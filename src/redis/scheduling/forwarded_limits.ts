// The limits of a command that another node has forwarded (`forwarding.ts`). They apply before the
// commit, because a command that gets an error must have had no effect.

import { REDIS_FORWARDED_SIZE_BYTES_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";
import { ErrorReply } from "../../redis_data/resp/reply.ts";
import { measureReply } from "../../redis_data/resp/reply_encoder.ts";
import type { Client } from "../client.ts";
import { andThen } from "../speculation/slices.ts";
import {
  DECLINED,
  NEEDS_MORE_TIME,
  type SpeculationResult,
  type SpeculativeCommand,
} from "../speculation/speculative_command.ts";
import { SpeculationError } from "../speculation/speculation_error.ts";

export const TOO_LARGE_TO_FORWARD = new ErrorReply(
  `ERR Cannot forward more than ${REDIS_FORWARDED_SIZE_BYTES_MAX} bytes, and this node has no replica of the value; connect to a node that has one`,
);

/** Part of its sender's timeout after which a command that is still waiting is returned. */
const WAIT_SHARE = 0.6;

/**
 * Submits a speculative command so that it has no effect if its reply would be too large or too
 * late.
 */
export function submitForwarded(
  speculation: SpeculativeCommand,
  client: Client,
  { clock, requestTimeoutMs }: { readonly clock: Clock; readonly requestTimeoutMs: number },
  submit: (speculation: SpeculativeCommand) => Promise<SpeculationResult>,
): Promise<SpeculationResult> {
  const limit = client.replyShare * REDIS_FORWARDED_SIZE_BYTES_MAX;
  const execute: SpeculativeCommand["execute"] = (txn) =>
    andThen(speculation.execute(txn), (reply) => {
      if (measureReply(reply, client.resp, limit) <= limit) return reply;
      throw new SpeculationError(client.isOffloaded ? DECLINED : TOO_LARGE_TO_FORWARD);
    });
  if (!client.isOffloaded && !client.mustBeBrief) return submit({ ...speculation, execute });
  const replyIfLong = client.isOffloaded ? DECLINED : NEEDS_MORE_TIME;
  // A command that waits for a long reservation is returned while its sender is still listening.
  // Otherwise the client would get UNKNOWN without any fault.
  const { promise, resolve } = Promise.withResolvers<SpeculationResult>();
  let mayCommit = false;
  let isLate = false;
  const returnIfLate = () => isLate && !mayCommit && resolve({ ok: true, reply: replyIfLong });
  const timer = clock.setTimer(WAIT_SHARE * requestTimeoutMs, () => {
    isLate = true;
    returnIfLate();
  });
  void submit({
    ...speculation,
    replyIfLong,
    execute: (txn) => {
      if (isLate) throw new SpeculationError(replyIfLong);
      mayCommit = true;
      return execute(txn);
    },
    onDiscarded: () => {
      mayCommit = false;
      returnIfLate();
    },
  }).then((result) => {
    timer.cancel();
    resolve(result);
  });
  return promise;
}
