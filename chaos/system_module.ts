// Public types for `--system ./my_system.ts`: a module whose default export is a `SystemModule`.
// This file has no imports, so it can be copied next to such a module.

/** One node of the system under test. */
export interface NodeInfo {
  /** `n1`, `n2`, … */
  readonly name: string;
  /** Address to listen on. In `connect`, `host` and the ports reach it via the clients' link. */
  readonly host: string;
  /** Port to listen on for clients. */
  readonly port: number;
  /** Ports to listen on, by the names in `SystemModule.ports`. */
  readonly ports: Readonly<Record<string, number>>;
  /** Directory that survives restarts. */
  readonly dataDir: string;
  /** The other nodes. The proxy's faults apply only to connections to these addresses. */
  readonly peers: readonly Peer[];
  /**
   * All nodes, this one included, at the addresses on which they listen. A system with a shared
   * member list needs these, and must declare `advertisesAddresses`.
   */
  readonly members: readonly Peer[];
  /** The value of `--consistency`, from which a module can choose its isolation level. */
  readonly consistency?: string;
  /** The values of `--set NAME=VALUE`. */
  readonly settings?: Readonly<Record<string, string>>;
}

/** Another node, as one node must dial it. */
export interface Peer {
  readonly name: string;
  /** HOST:PORT that leads to the peer's `port`. */
  readonly address: string;
  /** HOST:PORT that leads to each of the peer's `ports`. */
  readonly addresses: Readonly<Record<string, string>>;
}

/** A value and the revision of the write that stored it. */
export interface Versioned {
  readonly value: string;
  readonly revision: number;
}

/** A condition of a transaction. An absent key has revision 0, and a value that is only `!=`. */
export type Condition =
  | { readonly key: string; readonly exists: boolean }
  | { readonly key: string; readonly op: "=" | "!=" | "<" | ">"; readonly revision: number }
  | { readonly key: string; readonly op: "=" | "!=" | "<" | ">"; readonly value: string };

export type Step =
  | { readonly op: "get" | "delete"; readonly key: string }
  | { readonly op: "put"; readonly key: string; readonly value: string };

export interface TransactionResult {
  /** Whether all conditions held. */
  readonly succeeded: boolean;
  /** Revision of the transaction's writes, if it has any. */
  readonly revision?: number;
  /** For each step that ran, the key's record just before that step, or null if it was absent. */
  readonly before: readonly (Versioned | null | undefined)[];
}

/** A step of a native transaction. `append` concatenates, and takes an absent key for "". */
export type NativeStep =
  | { readonly op: "get"; readonly key: string }
  | { readonly op: "put" | "append"; readonly key: string; readonly value: string };

/** The result of a transaction that the database rolled back, for example after a deadlock. */
export interface Aborted {
  /** The database's reason. */
  readonly aborted: string;
}

/** Records a statement of a transaction, for the report. */
export type LogStatement = (statement: string) => void;

/** An optional part of a module that `SystemModule.interfaces` can declare. */
export type Interface = "transact" | "runTransaction" | "watch" | "lock" | "setup";

/** A change of a key, or without `key`, the revision after which a new watch starts. */
export interface Change {
  readonly revision: number;
  readonly key?: string;
  /** The new value, or null or undefined for a deletion. */
  readonly value?: string | null;
}

/**
 * A client of one node. Its methods are called concurrently. A write that rejects has an unknown
 * outcome, unless the error has the property `notApplied: true`. Do not retry writes.
 */
export interface Client {
  /** Returns the value, or null or undefined if the key is absent. `cas` needs the revision. */
  get(key: string): Promise<string | Versioned | null | undefined>;
  /** Stores the value. `cas` needs the result to be the new revision, a positive number. */
  put(key: string, value: string): Promise<unknown>;
  /** Stores the value if the key has `revision`. Returns the new revision, or false. */
  cas?(key: string, value: string, revision: number): Promise<number | false>;
  /** Adds to a counter that starts at 0 and that `get` returns in decimal. */
  increment?(key: string, by: number): Promise<unknown>;
  /** Atomically runs `then` if all conditions hold, and `otherwise` if not. */
  transact?(
    conditions: readonly Condition[],
    then: readonly Step[],
    otherwise: readonly Step[],
    log?: LogStatement,
  ): Promise<TransactionResult | Aborted>;
  /**
   * Runs `steps` in order as one transaction of the database, which needs no revisions. Returns one
   * result for each step: for a `get`, the value, or null or undefined if the key is absent. The
   * module must declare it in `interfaces`.
   */
  runTransaction?(
    steps: readonly NativeStep[],
    log: LogStatement,
  ): Promise<readonly unknown[] | Aborted>;
  /**
   * Yields the changes of the keys with `prefix` after the revision `after`, until `signal` aborts.
   * Without `after`, it first yields the current revision. It needs `transact`.
   */
  watch?(prefix: string, after: number | undefined, signal: AbortSignal): AsyncIterable<Change>;
  /** Takes a lock for `ttlMs`. Returns an increasing fencing token, or false if the lock is held. */
  lock?(name: string, ttlMs: number): Promise<number | false>;
  /** Releases a lock if `token` still holds it. */
  unlock?(name: string, token: number): Promise<unknown>;
  /** Returns the name of the current leader, so that faults can target it. */
  leader?(): Promise<string | undefined>;
  close?(): unknown;
}

/** A step of a declared fault gets the target node, at the addresses on which it listens. */
export type FaultStep<Result = void> = (node: NodeInfo) => Result | Promise<Result>;

/**
 * A fault that only this system has, such as a compaction. The runner calls the steps that exist, in
 * this order. It needs `inject` or `whileStopped`.
 */
export interface DeclaredFault {
  /** Default: the leader or any node, at random. */
  readonly target?: "leader" | "follower" | "any";
  /**
   * Starts the fault. Returns what shows that it took effect, for the report. If it returns false or
   * rejects, the fault had no effect, and the other steps are skipped.
   */
  readonly inject?: FaultStep<string | false | void>;
  /**
   * Runs after the runner has killed the node, which it then restarts. May return the program and
   * arguments that run the node from now on. A rejection ends the run.
   */
  readonly whileStopped?: FaultStep<readonly string[] | void>;
  /** Ends the fault, or waits until the system has got over it. A rejection ends the run. */
  readonly heal?: FaultStep<unknown>;
}

export interface SystemModule {
  /**
   * The optional parts that the module implements. Without this list, the runner calls `transact`,
   * `watch` and `lock` once, and uses those that respond as documented.
   */
  readonly interfaces?: readonly Interface[];
  /** Names of the ports that a node needs in addition to its client port. */
  readonly ports?: readonly string[];
  /**
   * True if the nodes dial each other at the addresses in `NodeInfo.members`. No proxy can cut such
   * links, so the runner uses network namespaces if it can (Linux, as root).
   */
  readonly advertisesAddresses?: boolean;
  /** Faults of the system's own, by the name that `--nemesis` takes. */
  readonly faults?: Readonly<Record<string, DeclaredFault>>;
  /** Settings that make a short run take snapshots. Enables the nemesis `power-cut-snapshot`. */
  readonly snapshots?: {
    /** Flags that lower the threshold. About half of the seeds append them to `command`. */
    readonly flags: readonly string[];
    /** Number of `put`s after which a follower that has missed them needs a snapshot. */
    readonly writes: number;
  };
  /** Transfers leadership to `successor`. With `Client.leader`, enables the nemesis `transfer`. */
  transferLeadership?(leader: NodeInfo, successor: NodeInfo): unknown;
  /**
   * Returns the program and arguments that run a node. It is called once for each node, and may write
   * files into `dataDir`.
   */
  command(node: NodeInfo): readonly string[] | Promise<readonly string[]>;
  /**
   * Returns the program and arguments for every start after the first, if they differ. It is called
   * once for each node, after `command` and before any node runs.
   */
  restartCommand?(node: NodeInfo): readonly string[] | Promise<readonly string[]>;
  /**
   * Prepares the database, for example by creating tables. It is called with the first node until
   * it succeeds, before any `connect`. The module must declare it in `interfaces`.
   */
  setup?(node: NodeInfo): unknown;
  /** Connects to a node. It is called until it succeeds, and again after an operation rejects. */
  connect(node: NodeInfo): Client | Promise<Client>;
}
