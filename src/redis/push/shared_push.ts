// A push message for several receivers. It is encoded once for each protocol version, and its bytes
// count once in the node's budget, until the last receiver has written them.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import type { BufferBudget } from "../../node/buffer_budget.ts";
import type { PushReply, RespVersion, Status } from "../../redis_data/resp/reply.ts";
import { replyText } from "../../redis_data/resp/reply_encoder.ts";

/** Memory of a message's objects, beside its bytes. */
const OBJECT_BYTES = 256;

/** The reference-counted encoding of a message. */
export class PushBytes {
  #receiverCount = 0;

  constructor(readonly bytes: Uint8Array) {}

  retain(budget: BufferBudget): void {
    if (this.#receiverCount++ === 0) budget.count("pushes", this.bytes.length + OBJECT_BYTES);
  }

  release(budget: BufferBudget): void {
    if (--this.#receiverCount === 0) budget.count("pushes", -this.bytes.length - OBJECT_BYTES);
  }
}

export class SharedPush {
  readonly #encodings: (PushBytes | undefined)[] = [undefined, undefined];

  constructor(readonly reply: PushReply | Status) {}

  encode(resp: RespVersion): PushBytes {
    return this.#encodings[resp - 2] ??= new PushBytes(
      bytesFromLatin1(replyText(this.reply, resp)),
    );
  }
}

export type Push = PushReply | Status | SharedPush;

/** Returns the message in the form that is cheapest for this many receivers. */
export function sharePush(reply: PushReply | Status, receiverCount: number): Push {
  return receiverCount > 1 ? new SharedPush(reply) : reply;
}
