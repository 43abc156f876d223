// The exceptions that abort a speculative execution. None of its commands takes effect.

import type { ErrorReply } from "../../redis_data/resp/reply.ts";

/** Aborts the execution with an error that the client receives. */
export class SpeculationError extends Error {
  constructor(readonly reply: ErrorReply) {
    super(reply.text);
  }
}

/** The reason why a command cannot complete in its batch. `scheduling/routes.ts` routes by it. */
export type RerouteReason =
  /** The command needs more than one time slice. */
  | "long"
  /** The command uses keys outside its queue's partition. */
  | "cross-partition"
  /** The command needs items of a large collection that this node does not have. */
  | "remote"
  /** A required comparison is false, for example because a watched key has changed. */
  | "unmet-demand"
  /** The command cannot run on the path to which it was submitted. */
  | "declined"
  /** The command must wait for its client to read, or for its client's earlier commands. */
  | "deferred";

/** Aborts the execution so that the command can run elsewhere or later. Clients never see it. */
export class Reroute extends Error {
  constructor(readonly reason: RerouteReason) {
    super(`the command is rerouted: ${reason}`);
  }
}
