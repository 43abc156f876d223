// Speculative commands, the unit of optimistic execution. Each is a function of the records that it
// reads, and can be re-executed after a conflict. See `optimistic_executor.ts` for the protocol.

import type { Failure, NodeService } from "../../node/service.ts";
import type { Key } from "../../store/types.ts";
import type { Client, ConnectionHandle, PlannedCommit } from "../client.ts";
import type { CollectionAccess, OperationPlan } from "../commands/plans.ts";
import { ErrorReply, type Reply } from "../../redis_data/resp/reply.ts";
import { listKeys } from "../keyspace/keyspace_results.ts";
import type { SpeculativeTxn } from "./speculative_txn.ts";

/** Sentinel reply to an offloaded command that must run on its connection's node instead. */
export const DECLINED = new ErrorReply("ERR the command cannot run on this node; nothing was done");

/** Sentinel reply to a forwarded command that is long: its sender must allow it more time. */
export const NEEDS_MORE_TIME = new ErrorReply("ERR the command needs more time; nothing was done");

/** The part of a `ForwardableCommand` that the executors use. They pass the rest on unchanged. */
export interface Forwardable {
  readonly call: { readonly client: Client };
  /** Whether this node can execute the command too, so that the other node may decline it. */
  readonly isOptional?: boolean;
}

/** Final result of a speculative command. */
export type SpeculationResult = { readonly ok: true; readonly reply: Reply } | Failure;

/** The submitter's part in offloading a command to the leader. */
export interface Offload {
  /** Returns whether the command may be sent now, in which case `execute` is bypassed. */
  isAllowed(): boolean;
  onReply?(reply: Reply): void;
}

/** The token on whose behalf a command runs. */
export interface Caller {
  /** Name under which the token's share of a limit is counted. Undefined without authentication. */
  readonly owner: string | undefined;
  /** Returns the node's service, restricted to the token's scope. */
  service(): NodeService;
  /** Returns a denial once the token has been revoked. */
  checkRevoked(): Failure | undefined;
}

/** One command, or several that execute atomically. */
export interface SpeculativeCommand {
  /** Keys known in advance. Execution may access others. */
  readonly keys: readonly Key[];
  /**
   * Forwardable form, used if the command needs a large collection that this node does not have.
   */
  readonly forwardable?: Forwardable;
  /** Present if `forwardable` may also be sent to the leader to avoid conflicts. */
  readonly offload?: Offload;
  /** The token on whose behalf it runs, if the node requires authentication. */
  readonly caller?: Caller;
  /** The connection that waits for the reply. */
  readonly line?: Pick<ConnectionHandle, "isAbandoned">;
  /** Present in a dry run. It receives the command's transaction, which is then not committed. */
  readonly takeCommit?: (commit: PlannedCommit) => void;
  /** Whether it only reads, and may be tried on an outdated excerpt to find the items it needs. */
  readonly mayRehearse?: boolean;
  /** Whether it only reads its declared keys, which have already failed a validation. */
  readonly readsAtomically?: boolean | undefined;
  /** Whether it is known to need more than one time slice. */
  readonly isLong?: boolean;
  /** The reply that it gets instead of running as a long request. */
  readonly replyIfLong?: ErrorReply;
  /** Returns whether it may now run outside its queue. If not, it gets a null reply instead. */
  mayLeave?(): boolean;
  /** Reports that no execution so far will be committed, and that the command has to wait. */
  onDiscarded?(): void;
  /**
   * Executes the command speculatively, through `txn.slices`. May be called several times, on
   * different records. Returns a promise only if the slices may yield.
   */
  execute(txn: SpeculativeTxn): Reply | Promise<Reply>;
}

export function fromCollectionAccess(edit: CollectionAccess): SpeculativeCommand {
  return {
    keys: edit.keys,
    execute: (txn) => txn.slices.run(() => txn.editInSteps(edit)),
  };
}

/** Wraps store operations as an atomic speculative command. */
export function fromOperationPlan(work: OperationPlan): SpeculativeCommand {
  return {
    keys: listKeys(work.operations),
    execute: (txn) => txn.slices.run(() => txn.runInSteps(work)),
  };
}
