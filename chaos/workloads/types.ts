// Interfaces of a workload: calls, their outcomes, and the `WorkloadRun` that generates and checks
// them.

import type {
  Anomaly,
  AnyModel,
  AnyNondeterministicModel,
  CounterexampleCalls,
  Json,
  Operation,
} from "../../checker/mod.ts";
import type { OpenCall } from "../../checker/user_model/types.ts";
import type { Fault, Random, Statistic, SystemNode, TtlBehaviour, Workload } from "../types.ts";
import type { Routes } from "../links/reroute.ts";
import type { MaelstromOptions } from "../maelstrom/options.ts";
import type { Awaitable } from "../base/awaitable.ts";
import type { Election } from "../base/leader_observer.ts";
import type { Session } from "./session.ts";

/** Outcome of a call, as in Jepsen. `ok`: it took effect. `fail`: it did not. `info`: unknown. */
export type Outcome =
  | {
    readonly type: "ok";
    readonly output: Json;
    /**
     * Applied index from the `Pontoon-Applied` header: the call's position in the system's own
     * order.
     */
    readonly applied?: number;
    readonly partition?: string;
    /** The reads on which an emulated append is based, as steps. */
    readonly basis?: Json;
    /** A call that a user's workload did not wait for. */
    readonly openCall?: OpenCall;
  }
  | { readonly type: "fail" | "info"; readonly error: string };

/** One logical operation of a client, which may take several requests. */
export interface Call {
  /** Index of the node that must receive the call. Default: any node. */
  readonly at?: number;
  /** Index of the node that a final read tries first. Default: 0. */
  readonly first?: number;
  /** Name of the call's workload, in a run that combines several. */
  readonly workload?: string;
  /** Operation kind, for coverage checks and charts. */
  readonly kind: string;
  /** Input of the operation, in the format of the workload's model. */
  readonly input: Json;
  /** Whether the call is read-only. If the workload omits this, the call's kind decides. */
  readonly isRead?: boolean;
  /** True if the call continues its client's earlier calls, as a release continues an acquire. */
  readonly isInSequence?: boolean;
  perform(session: Session): Promise<Outcome>;
}

/** A call in the history. Times are in milliseconds since the start of the run. */
export interface RecordedCall {
  readonly process: number;
  readonly client: number;
  /** Node that received the first request. */
  readonly node: string;
  readonly workload?: string;
  readonly kind: string;
  readonly input: Json;
  readonly isRead?: boolean;
  /** Position of the invocation in the history. It also identifies the call. */
  readonly call: number;
  readonly atMs: number;
  /** Position of the completion in the history. Absent while the call is in flight. */
  return?: number;
  doneMs?: number;
  outcome?: Outcome;
  /** Number of requests sent. */
  attempts: number;
  /** The statements that a module logged for the call. */
  statements?: readonly string[];
}

/** An edge proxy of `--edge`, with the HOST:PORT at which a workload reaches it. */
export interface EdgeEndpoint {
  readonly name: string;
  readonly address: string;
}

/** What the generated operations of a user's workload did, in a run with edge proxies. */
export interface EdgeUse {
  readonly servedCount: number;
  /** A description of the first connection that such an operation made to a node. */
  readonly directCall?: string | undefined;
}

export interface WorkloadSettings {
  readonly keys: number;
  /** Returns the current cluster members. */
  readonly nodes: () => readonly SystemNode[];
  readonly random: Random;
  /** True if definite responses carry `Pontoon-Applied`. */
  readonly promisesApplied: boolean;
  /** True if writes can be retried under an idempotency key. */
  readonly hasIdempotency: boolean;
  /** True if the system is Pontoon, so that its SDK can run transactions. Default: false. */
  readonly hasSdk?: boolean;
  /** True if a write's status shows whether the key is new. Default: true. */
  readonly tellsNew?: boolean;
  readonly leases?: TtlBehaviour | undefined;
  /** True if a transfer may overdraw an account. Default: false. */
  readonly negativeBalances?: boolean | undefined;
  /** Options for Maelstrom systems. */
  readonly maelstrom?: MaelstromOptions;
  /** True if the system is a module, whose client a user's workload can call. Default: false. */
  readonly hasClient?: boolean;
  /** The clients' proxy for each address of a node, in a run with faults on client links. */
  readonly routes?: Routes | undefined;
  readonly edges?: readonly EdgeEndpoint[];
  /** Returns whether the user or the series has ended the run. */
  readonly interrupted?: () => boolean;
  /** Returns the milliseconds since the start of the run. */
  now(): number;
}

/** The recorded data of a run, as input for a workload's own checks. */
export interface RecordedRun {
  readonly calls: readonly RecordedCall[];
  /** Injected faults, with times in milliseconds since the start of the run. */
  readonly faults: readonly Fault[];
  /** Elections in all partitions. */
  readonly elections: readonly Election[];
  /**
   * True if the final reads completed, so that missing data is lost rather than late. Default:
   * false.
   */
  readonly isComplete?: boolean;
  /** Position at which the final reads start, or Infinity if there were none. */
  readonly finalFrom?: number;
}

/** A violation found by a workload's own checks. */
export interface Violation {
  /** Name of the anomaly in lower case, such as "lost write". */
  readonly anomaly?: string;
  /** True if the name fits several causes. In a cycle, a read and a condition look the same. */
  readonly isVague?: boolean;
  readonly message: string;
  /** `RecordedCall.call` positions of the calls involved. */
  readonly calls: readonly number[];
  /** Number of anomalies that this example stands for. Default: 1. */
  readonly count?: number;
  /** The transaction checker's account, with a transaction for each of `calls`. */
  readonly evidence?: Anomaly;
}

/** Result of a workload that has no linearizability model. */
export interface Conclusion {
  readonly violations: readonly Violation[];
  /** Property that was established if there is no violation. It completes the verdict sentence. */
  readonly holds: string;
  /** Reason why the check was inconclusive, if it was. */
  readonly undecided?: string;
  readonly figures: readonly Statistic[];
  /** The checker's verdict and its HTML page, if the workload has run the checker itself. */
  readonly modelVerdict?: string;
  readonly page?: string;
  readonly counterexample?: CounterexampleCalls;
}

/** One of the workloads of a run. */
export interface WorkloadPart {
  readonly name: string;
  readonly kinds: readonly string[];
  readonly run: WorkloadRun;
}

/** Number of checks that were not made, by reason. */
export type Waivers = Readonly<Record<string, number>>;

/** The only write of a key, and its reads. */
export interface KeyCalls {
  readonly write: Awaitable<Call>;
  read(): Awaitable<Call>;
}

/** State of a workload during one run: its call generator and its checks. */
export interface WorkloadRun {
  /** The workloads that this one combines. Each is checked on its own calls. */
  readonly parts?: readonly WorkloadPart[];
  /** The evidence for `checkEdgeBypass`. Only a user's workload could go around a proxy. */
  readonly edgeUse?: EdgeUse;
  /** Gives more calls to the parts with these names. An empty list restores the even mix. */
  favour?(names: readonly string[]): void;
  /** True if a client must complete one call before it starts the next. */
  readonly isSerial?: boolean;
  /** True if `violations` or `conclude` is synchronous, cheap, and sound while calls are still in flight. */
  readonly hasPrefixChecks?: boolean;
  /** True if `conclude` needs only the evidence, so that a worker can call it during the run. */
  readonly isStateless?: boolean;
  /** Returns the time for which the clients must pause now. Default: 0. */
  idleMs?(): number;
  /** Returns the checks that `violations` or `conclude` skipped. */
  waived?(evidence: RecordedRun): Waivers;
  /** Model for the linearizability checker. Absent if `conclude` determines the verdict. */
  readonly model?: AnyModel | AnyNondeterministicModel;
  /**
   * Set if `violations` alone is sufficient for a verdict. Gives the linearizability checker's timeout,
   * and the property that is reported if it times out.
   */
  readonly decidedBeside?: { readonly timeoutMs: number; readonly holds: string };
  /** Setup calls, executed in order before the clients start. Each is retried until it succeeds. */
  readonly before?: Awaitable<readonly Call[]>;
  /** Returns the next call for a client. */
  next(client: number): Awaitable<Call>;
  /** Returns a read, for a client that only reads. Default: such a client calls `next`. */
  read?(client?: number): Awaitable<Call> | undefined;
  /** Returns the calls on a key that nothing else writes, for a nemesis. `after` must read it. */
  newKey?(isLarge: boolean): KeyCalls;
  /** Called with the outcome of every call. */
  saw?(call: Call, outcome: Outcome): void;
  /**
   * Returns a read to send to the next node right after `call` succeeds, to expose stale replicas.
   */
  readBack?(call: Call): Call | undefined;
  /**
   * Stops writing the keys that were just written, and leaves them to `after`. Called at the start
   * and the end of each fault. A workload that overwrites nothing does not need it.
   */
  setAside?(): void;
  /** Returns the final reads, which run after the last heal. Each is retried until it succeeds. */
  after(evidence: RecordedRun): Awaitable<readonly Call[]>;
  /** Returns a write of every key. These follow the final reads, and are not part of the history. */
  finalWrites?(evidence: RecordedRun): Awaitable<readonly Call[]>;
  /**
   * Returns whether the final reads have converged. They are repeated, for a limited time, until
   * then.
   */
  settled?(evidence: RecordedRun): boolean;
  /**
   * Background task that runs alongside the clients. Must resolve soon after `stopped` returns
   * true.
   */
  beside?(stopped: () => boolean): Promise<void>;
  /** Completes the background task's work. Called once, after the final reads. */
  finish?(): Promise<void>;
  /** Closes the connections that the calls keep open. Called once, however the run ends. */
  close?(): Promise<void>;
  /** Returns additional report files, by name. */
  files?(): Readonly<Record<string, string>>;
  /** Returns the operations for the checker. Default: all calls that did not fail. */
  operations?(calls: readonly RecordedCall[]): Operation[];
  /** Returns violations that the model cannot detect. */
  violations?(evidence: RecordedRun): readonly Violation[];
  /** Checks the run, for a workload without a model. */
  conclude?(evidence: RecordedRun): Awaitable<Conclusion>;
  /** Releases what the checks needed. Rejects if a user's module has failed during the run. */
  end?(): Promise<void>;
}

export interface WorkloadDefinition extends Workload {
  /** Operation kinds. Each needs enough successes for the run to pass its coverage checks. */
  readonly kinds: readonly string[];
  /** Number of partitions to create, if the system is partitioned. Default: 1. */
  readonly partitions?: number;
  /** True if the workload opens a library's clients, which may send a call to any node. */
  readonly opensClients?: boolean;
  /** The prefixes that edge proxies copy for the workload. Absent if it ignores the proxies. */
  readonly edgePrefixes?: readonly string[] | undefined;
  /** Returns why this installation cannot run the workload, if it cannot. */
  obstacle?(): string | undefined;
  /** Loads code that `start` needs and that would slow down the start of other workloads. */
  load?(): Promise<void>;
  start(settings: WorkloadSettings): WorkloadRun;
}
