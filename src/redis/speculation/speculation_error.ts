// The exceptions that end a speculative execution. None of its commands takes effect.

import type { ErrorReply } from "../../redis_data/resp/reply.ts";

/** Ends the execution with an error that the client receives. */
export class SpeculationError extends Error {
  constructor(readonly reply: ErrorReply) {
    super(reply.text);
  }
}

/** Why a command cannot complete in its batch. `scheduling/routes.ts` says where it goes. */
export type RerouteReason =
  /** It needs more than one time slice. */
  | "long"
  /** It uses keys of a partition other than its queue's. */
  | "cross-partition"
  /** It needs items of a large collection that this node does not have. */
  | "remote"
  /** A comparison that it demands is false, such as that of a watched key. */
  | "unmet-demand"
  /** It cannot run in the way in which it was submitted. */
  | "declined"
  /** It must wait for its client to read, or for its client's earlier commands. */
  | "deferred";

/** Ends the execution, because the command must run elsewhere or later. No client sees it. */
export class Reroute extends Error {
  constructor(readonly reason: RerouteReason) {
    super(`the command is rerouted: ${reason}`);
  }
}
