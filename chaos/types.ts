// Core interfaces of the chaos runner: systems under test, links, machines, nemeses, faults and
// workloads.

import type { Json } from "../checker/mod.ts";
import type { Link, LinkCounters, LinkEffect, Links } from "../scripts/support/link_proxy/types.ts";
import type { Command } from "../scripts/support/logged_process.ts";
import type { Routes } from "./links/reroute.ts";
import type { Random } from "../scripts/support/seeded_random.ts";
import type { Site } from "../scripts/support/sites.ts";

export type { Link, LinkCounters, LinkEffect, Links, Random, Site };

/** Sends a Maelstrom message and resolves to the response body, or to undefined on timeout. */
export type SendRpc = (
  node: string,
  body: Readonly<Record<string, Json>>,
  timeoutMs: number,
) => Promise<Readonly<Record<string, Json>> | undefined>;

/** A statistic in a run's report. */
export interface Statistic {
  readonly label: string;
  readonly value: string;
  readonly note: string;
}

/** An API feature that a workload can require of a system. */
export type Feature =
  /** PUT, GET, DELETE on /key/KEY with 200, 201, 404. */
  | "kv"
  /** If-Match and If-None-Match, with revisions in responses. */
  | "conditions"
  /** If-Match with a revision. A subset of "conditions". */
  | "cas"
  /** POST /txn. */
  | "txn"
  /** POST /steps, which a module's gateway serves: a native transaction without revisions. */
  | "steps"
  /** Idempotency-Key. */
  | "idempotency"
  | "ttl"
  /** POST /key/KEY/increment with `by`. GET returns the sum. */
  | "sums"
  /** Job queues: POST /key/KEY/push and /take, GET /key/KEY/jobs. */
  | "queues"
  /** POST /lock, and transactions with prefix comparisons. */
  | "locks"
  | "scan"
  | "watch"
  /** Pontoon's complete HTTP API, and its Redis and Deno KV frontends. */
  | "frontends"
  /** The Maelstrom protocol instead of HTTP. */
  | "messages"
  /** Responses carry `Pontoon-Applied`, and ordering by it must give a valid linearization. */
  | "applied";

/** A class of faults that a system supports. */
export type Ability =
  /** SIGKILL, and restart with the same data. */
  | "processes"
  /** SIGSTOP and SIGCONT. */
  | "pauses"
  /** Clean shutdown on SIGTERM. */
  | "graceful-stop"
  /** Directed links between nodes can be cut. */
  | "links"
  /** Links can drop a fraction of their packets. */
  | "packet-loss"
  /** Links are proxied and can be delayed, stalled and reset. */
  | "slow-links"
  /** The same holds for every link between the workload's clients and a node. */
  | "client-links"
  /** The system has distant sites, which can be cut off. */
  | "sites"
  /** Peer frames can be duplicated and replayed. */
  | "frames"
  /** Each node's wall clock can be offset and run fast or slow. */
  | "clocks"
  /** Each node's disk can be filled. */
  | "space"
  /** Power loss that discards unsynced writes. */
  | "power"
  /** Slow or failing fsyncs. */
  | "disks"
  /** The files of a stopped node may be damaged. */
  | "files"
  /** The same, for files of an unknown format. The node may then refuse to start. */
  | "unknown-files"
  /** The system can be given more load than it serves. Only Pontoon gets that unasked. */
  | "overload"
  /** Nodes can join and leave. */
  | "membership"
  /** Replicas can be moved. */
  | "moves"
  /** Leadership can be transferred. */
  | "transfers"
  /** A follower can be made to catch up from a snapshot. */
  | "snapshots";

/** TTL behaviour of a system, if it differs from Pontoon's. */
export interface TtlBehaviour {
  /** TTL values that the system honours without rounding. */
  readonly ttlMs: readonly number[];
  /** Time by which a key may outlive its TTL, without faults or after a leader change. */
  readonly lateMs: number;
  /** True if every new leader restarts all TTLs. */
  readonly isRenewedByElections?: boolean;
}

/** The addresses at which a node serves the system's own clients, without any gateway. */
export interface Endpoint {
  /** HOST:PORT of the main client port. It goes through the proxy, if there is one. */
  readonly address: string;
  /** Further ports on the same host, by name. */
  readonly ports: Readonly<Record<string, number>>;
  /** False if the main port is known not to speak HTTP. */
  readonly isHttp: boolean;
}

/** One node of a system under test. */
export interface SystemNode {
  readonly name: string;
  /** HOST:PORT of the HTTP API for clients. It goes through the proxy, if there is one. */
  readonly http: string;
  /** HOST:PORT of the HTTP API without the proxy, for the runner's own status queries. */
  readonly directHttp: string;
  readonly endpoint: Endpoint;
  /** True while the node's process exists, even if paused. */
  readonly running: boolean;
  /** True while the runner has stopped, paused or removed the node. */
  readonly down: boolean;
  readonly dataDir: string;
  /** Path of the node's log, which spans all its restarts. */
  readonly logFile: string;
}

/** A site of `--site` in a running system. */
export interface DistantSite extends Site {
  /** Name of the site's read replica. */
  readonly replica: string;
  /** The address by which the site's clients reach each node, by the node's `http`. */
  readonly routes: Routes;
  /** All links that enter or leave the site. */
  readonly links: readonly Link[];
  /** Those of `links` that connect two nodes. */
  readonly peerLinks: readonly Link[];
  /** True while a nemesis has cut all of `links`. */
  isCutOff: boolean;
}

/** One node's view of one partition. */
export interface PartitionStatus {
  readonly partition: string;
  readonly term: number;
  /** Name of the leader, according to this node. */
  readonly leader: string | undefined;
  /** True if the node is known to be unfit to take over, although its clients may be served. */
  readonly isRejoining?: boolean;
}

/** An unexpected exit of a node. */
export interface NodeExit {
  readonly node: string;
  /** Time of the exit, on the runner's `performance.now()` clock. */
  readonly atMs: number;
  /** Exit code, or -1 if a signal killed the process. */
  readonly code: number;
  /** The last error message in the node's log. */
  readonly reason: string;
}

/**
 * A system under test. `stop` must terminate every process that the system started, whatever its
 * state, and undo every change to the host.
 */
export interface System {
  readonly name: string;
  readonly nodes: readonly SystemNode[];
  /** Members that never vote. They are not among `nodes`. */
  readonly readReplicas?: readonly SystemNode[];
  /** Distant sites, each with one of `readReplicas`. */
  readonly sites?: readonly DistantSite[] | undefined;
  readonly features: ReadonlySet<Feature>;
  readonly abilities: ReadonlySet<Ability>;
  readonly leases?: TtlBehaviour | undefined;
  /** Link fault injection, if it was set up. */
  readonly links: Links | undefined;
  /** Fault injection between the clients and the nodes, if it was set up. */
  readonly clientLinks?: Links | undefined;
  /** The proxy of `clientLinks` for each address that a node may announce. */
  readonly clientRoutes?: Routes | undefined;
  readonly snapshots?: Snapshots | undefined;
  /** Clock and disk fault injection, if supported. */
  readonly machines: Machines | undefined;
  /** Membership changes, if supported. */
  readonly membership: Membership | undefined;
  /** The machines of the nodes, if they do not run on the runner's. */
  readonly hosts?: Hosts | undefined;
  /** Unexpected node exits so far. */
  readonly ends: readonly NodeExit[];
  /** Starts all nodes and waits until they are ready. */
  start(): Promise<void>;
  /** Restarts a node with its existing data. Does not wait until it is ready. */
  restart(node: SystemNode): Promise<void>;
  /** Sends SIGKILL and waits for the process to exit. */
  kill(node: SystemNode): Promise<void>;
  /** Sends SIGTERM and resolves to the exit code. Kills the node and rejects after `timeoutMs`. */
  terminate(node: SystemNode, timeoutMs: number): Promise<number>;
  /** Sends SIGSTOP and waits until the kernel reports the process as stopped. */
  pause(node: SystemNode): Promise<void>;
  /** Sends SIGCONT. */
  resume(node: SystemNode): void;
  /** Waits until every member is ready. Rejects after `timeoutMs`, naming a node that is not. */
  ready(timeoutMs: number): Promise<void>;
  /**
   * Returns a node's view of its partitions, or undefined if it does not respond. Never rejects.
   */
  status(node: SystemNode): Promise<readonly PartitionStatus[] | undefined>;
  /** Returns the reported leader of the first data partition, or undefined if there is none. */
  leader(): Promise<SystemNode | undefined>;
  /** Returns the versions of the system's components, by name. */
  versions(): Promise<Readonly<Record<string, string>>>;
  stop(): Promise<void>;
  /** Transfers a leadership to a random node, and reports whether the leader changed. */
  transferLeadership?(random: Random): Promise<FaultEffect>;
  /** Stops a node permanently, and removes it from `nodes`. */
  retire?(node: SystemNode): Promise<void>;
  /** Describes a connection between two nodes that avoids the link proxy, if there is one now. */
  findBypass?(): Promise<string | undefined>;
  /** The faults that the system declares for itself. */
  readonly declaredFaults?: readonly FaultOutline[];
  /** Calls a step of a declared fault on `node`, and returns its result. */
  performFaultStep?(
    fault: string,
    step: FaultOutline["steps"][number],
    node: SystemNode,
  ): Promise<unknown>;
  /** Returns the RPC function of a logical client process. Only for Maelstrom systems. */
  askAs?(process: number): SendRpc;
  /** Returns system-specific statistics for a run of `calls` calls. */
  figures?(calls: number): readonly Statistic[];
  /** Returns additional report files, by name. Called after `stop`. */
  files?(context: ReportContext): Readonly<Record<string, string>>;
}

/** Control over the snapshots of a system with a replicated log. */
export interface Snapshots {
  /** The flags with which the runner has lowered the threshold. Empty if it has not. */
  readonly flags: readonly string[];
  /** Writes on `node` until a currently stopped follower will need a snapshot to catch up. */
  fillLog(node: SystemNode, stopped: () => boolean): Promise<FaultEffect>;
  /** Returns a count that grows when `node` receives a snapshot, if the system shows that. */
  readonly countReceived?: ((node: SystemNode) => Promise<number>) | undefined;
}

/** The machines of `--hosts`. */
export interface Hosts {
  /** Returns why the hosts rule out a class of faults, if they do. */
  explainLack(ability: Ability): string | undefined;
  findLoss(): HostLoss | undefined;
}

/** A host that the runner can no longer reach. It ends the run, and is no fault of the system. */
export interface HostLoss {
  readonly node: string;
  /** Time at which the host was last heard, on the runner's `performance.now()` clock. */
  readonly atMs: number;
  readonly reason: string;
}

/** A `DeclaredFault` without its code, which may live in another process. */
export interface FaultOutline {
  readonly name: string;
  readonly target?: "leader" | "follower" | "any" | undefined;
  readonly steps: readonly ("inject" | "whileStopped" | "heal")[];
}

/** Clock and disk faults of one node. An absent field means no fault. */
export interface MachineSettings {
  /** Offset added to the wall clock. */
  readonly wallOffsetMs?: number;
  /** Rate of the wall and monotonic clocks. 1 is real time. */
  readonly clockRate?: number;
  /** Size limit of the data directory. Exceeding it fails with ENOSPC. */
  readonly quotaBytes?: number;
  /** Delay added to every fsync. */
  readonly syncDelayMs?: number;
  /** If true, every fsync fails. */
  readonly syncFails?: boolean;
}

/** A partial update of the settings. An explicit `undefined` clears a setting. */
export type MachineChange = {
  readonly [Name in keyof MachineSettings]: MachineSettings[Name] | undefined;
};

/** Effects of clock and disk faults since the node's process started. */
export interface MachineCounters {
  /** Number of writes and free-space queries that found the disk full. */
  readonly noSpaceErrors: number;
  readonly delayedSyncs: number;
  readonly failedSyncs: number;
  /** The node's wall clock minus the runner's. */
  readonly wallErrorMs: number;
}

/** Unsynced changes affected by a power loss. */
export interface PowerCutLoss {
  readonly writes: number;
  readonly bytes: number;
  readonly directoryEntries: number;
  /** Writes of which a part survived. Only a real file system reports it. */
  readonly tornWrites?: number;
  /** Whether the node has written to the disk during the test. Only a real one reports it. */
  readonly wasWritten?: boolean;
}

/** Clock and disk fault injection. */
export interface Machines {
  /** Smallest clock error that `counters` is sure to report, if it can miss small ones. */
  readonly visibleClockErrorMs?: number;
  /** Updates a node's settings. If the node is running, resolves when it has applied them. */
  steer(node: SystemNode, change: MachineChange): Promise<void>;
  counters(node: SystemNode): Promise<MachineCounters>;
  /** Kills the node and discards all or some of its unsynced writes. */
  cutPower(node: SystemNode, random: Random): Promise<PowerCutLoss>;
  /** Returns the path by which the runner reaches a node's files. Default: its `dataDir`. */
  locateFiles?(node: SystemNode): string;
  /** Returns a command that sees each node's files in its `dataDir`. Default: `command` does. */
  exposeFiles?(command: Command): Command;
}

/** Cluster reconfiguration operations. */
export interface Membership {
  /** Nodes that are not members and can join. */
  readonly spares: readonly SystemNode[];
  /** Starts a spare node and waits until it is a ready member. */
  join(spare: SystemNode, timeoutMs: number): Promise<void>;
  /** Removes a member, waits until it has left, then stops it and deletes its data. */
  leave(member: SystemNode, timeoutMs: number): Promise<void>;
  /**
   * Waits until a member is safe to stop, restarts it with an empty disk and waits until it is
   * ready.
   */
  replace(member: SystemNode, timeoutMs: number): Promise<void>;
  /**
   * Destroys a member with its disk, and lets a spare join under its own name. No admin command is
   * issued. Waits until the cluster tolerates the loss of another node.
   */
  succeed(member: SystemNode, spare: SystemNode, timeoutMs: number): Promise<void>;
  /** Waits until every partition is healthy and fully replicated, with no move in progress. */
  settled(timeoutMs: number): Promise<void>;
  /** Drains a member, waits until it has no replicas, and reactivates it. */
  drain(member: SystemNode, timeoutMs: number): Promise<void>;
  /** Gathers the leaders if they are spread, and otherwise spreads them. */
  switchLeaderPlacement?(): Promise<void>;
  /** Returns "gathered" or "spread", if a node reports it. */
  readLeaderPlacement?(): Promise<string | undefined>;
  /** Transfers the leadership of a random partition, and reports whether the leader changed. */
  transfer(random: Random): Promise<FaultEffect>;
  /** Moves a random replica to another node, and reports whether that node got a replica. */
  move(random: Random): Promise<FaultEffect>;
}

/** Context in which a nemesis runs. */
export interface NemesisContext {
  readonly system: System;
  readonly random: Random;
  /** Returns true when the run is ending, so that a nemesis can stop waiting. */
  readonly stopped: () => boolean;
  /** Names of the nodes to which clients send only reads. A nemesis may change it for a while. */
  readonly readOnly?: Set<string> | undefined;
  /** Returns the time in which an election can be expected, from the run so far. */
  readonly electionMs?: (() => number) | undefined;
  /** Sends frequent reads to a node for `durationMs`. Resolves when they have completed. */
  readonly aimReads?: ((node: SystemNode, durationMs: number) => Promise<void>) | undefined;
  /** Control over the clients, if the workload can write new keys. */
  readonly clients?: ClientControl | undefined;
  /** Measures the workload's calls since `sinceMs`. A wait of `delayMs` counts as a disturbance. */
  readonly measureImpact?: ((sinceMs: number, delayMs: number) => Impact) | undefined;
  /** True if no other nemesis can act during a fault. */
  readonly isExclusive?: boolean | undefined;
}

/** Lets a nemesis decide which writes reach which node, and when. */
export interface ClientControl {
  /** Pauses or resumes the workload's clients. Paused clients start no calls. */
  hold(isHeld: boolean): void;
  /** Starts a write of a key that no other call writes. A large value spans several sectors. */
  write(node: SystemNode, isLarge?: boolean): AimedWrite;
}

/** A write that a nemesis has started. It is part of the history, as are its reads. */
export interface AimedWrite {
  readonly acknowledged: Promise<boolean>;
  /** Reads the key on `node`. Resolves to whether it exists, or to undefined if the read fails. */
  read(node: SystemNode): Promise<boolean | undefined>;
}

/** Ranges from which the pause before a fault and the fault's duration are drawn. */
export interface Pace {
  readonly quietMs: readonly [low: number, high: number];
  readonly faultMs: readonly [low: number, high: number];
}

/** An active fault. */
export interface ActiveFault {
  readonly targets: readonly string[];
  readonly sides?: Fault["sides"];
  readonly detail: string;
  /** True if the fault has taken effect only if no target answers a call while it lasts. */
  readonly stopsTargets?: boolean;
  /** True if the clients were held throughout, so that the fault's time is not an outage. */
  readonly holdsClients?: boolean;
  /** The leader that the fault cuts off. The fault then lasts until another node takes over. */
  readonly deposed?: Deposed;
  readonly clocks?: Fault["clocks"];
  readonly goodput?: Fault["goodput"];
  /** Reports whether and how the fault has taken effect. May be called repeatedly before `heal`. */
  verify(): FaultEffect | Promise<FaultEffect>;
  /** Ends the fault. Must be idempotent, and the fault must be fully healed when it resolves. */
  heal(): void | Promise<void>;
}

export interface Deposed {
  readonly node: SystemNode;
  /** True if the system reports no leader, so that the nodes are taken in turn. */
  readonly isGuess: boolean;
  /** True if the system reports no leader, but the traffic between the nodes shows one. */
  readonly isInferred?: boolean;
  /** Time after the start of the fault at which the node is cut off. Default: 0. */
  readonly afterMs?: number;
}

export interface FaultEffect {
  /** True only if the fault was observed to happen (see `nemeses/evidence.ts`). */
  readonly bit: boolean;
  readonly detail: string;
  readonly writes?: Fault["writes"];
}

/** What has happened to the workload's calls during a fault. */
export interface Impact {
  /** Number of calls that have failed or waited. */
  readonly disturbed: number;
  /** Number of writes that have failed or waited, and of those that began and succeeded. */
  readonly writes: { readonly disturbed: number; readonly served: number };
}

/** The part of a system that a nemesis affects. Faults in different layers can overlap. */
export type Layer = "nodes" | "links" | "machines";

/** A fault injector, as in Jepsen. */
export interface Nemesis {
  readonly name: string;
  /** One-sentence description. */
  readonly summary: string;
  readonly needs: readonly Ability[];
  readonly layer: Layer;
  readonly pace: Pace;
  /** For a fault that can outlast a run, the time for which the run waits for its first turn. */
  readonly turnMs?: number;
  /** Injects a fault. Returns undefined if no fault is possible right now. */
  inject(arena: NemesisContext): Promise<ActiveFault | undefined>;
}

/** Input of `System.files`. Times are on the runner's `performance.now()` clock. */
export interface ReportContext {
  readonly title: string;
  readonly faults: readonly Fault[];
  /** Time at which clients observed a violation, or undefined if there was none. */
  readonly wrongMs: number | undefined;
}

/** Record of an injected fault. Times are on the runner's `performance.now()` clock. */
export interface Fault {
  /** Name of the nemesis. */
  readonly kind: string;
  readonly targets: readonly string[];
  /** For a partition that splits the nodes into groups, those groups. */
  readonly sides?: readonly (readonly string[])[] | undefined;
  readonly atMs: number;
  /** Time at which the fault was healed, or Infinity while it is active. */
  readonly untilMs: number;
  readonly bit: boolean;
  readonly detail: string;
  /** For a fault on the leader, whether another node acknowledged a write during it. */
  readonly failover?: boolean;
  /** The time that this failover took. */
  readonly failoverMs?: number;
  /** True if the fault was meant for the leader, but none is known. */
  readonly isGuess?: boolean;
  /** True if the fault hit a leader that was inferred from the traffic between the nodes. */
  readonly isInferred?: boolean;
  /** True if the runner held the clients throughout the fault. */
  readonly holdsClients?: boolean;
  /** For a fault on the clients' links, the evidence for `checkClientBypass`. */
  readonly writes?: Impact["writes"] & {
    /** True if the replies of all nodes could be lost. */
    readonly dropsReplies: boolean;
    /** Traffic on all of the clients' links during the fault. */
    readonly carriedBytes: number;
  };
  /** For a clock fault, the settings of each target. */
  readonly clocks?: Readonly<Record<string, MachineSettings>>;
  /** For a load spike, what the system served. */
  readonly goodput?: Goodput | undefined;
}

/** Successful writes per second around a load spike. */
export interface Goodput {
  readonly before: number;
  readonly during: number;
  readonly after: number;
  /** The spike's load as a multiple of the load before and after it. */
  readonly factor: number;
  /** Time from the end of the spike until the goodput came back, or the runner gave up. */
  readonly afterMs: number;
  readonly outcome: "recovered" | "recovered without load" | "not recovered";
}

/** The metadata of a workload that is needed to plan runs. */
export interface Workload {
  readonly name: string;
  readonly summary: string;
  readonly needs: readonly Feature[];
}
