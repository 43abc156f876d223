// The exception that ends a speculative execution with an error reply.

import type { ErrorReply } from "../../redis_data/resp/reply.ts";

/** Aborts a speculative execution. None of its commands takes effect. */
export class SpeculationError extends Error {
  constructor(readonly reply: ErrorReply) {
    super(reply.text);
  }
}
