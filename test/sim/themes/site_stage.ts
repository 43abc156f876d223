// A cluster with the product's default sizes, whose members may be at several sites. The themes
// `narrow-link` and `degraded-link` place them, and change their links.

import { SNAPSHOT_LOG_BYTES, VALUE_SIZE_BYTES_MAX_HARD } from "../../../src/base/limits.ts";
import { ClusterChecks } from "../checks/cluster_checks.ts";
import { Invariants, Violation } from "../checks/invariants.ts";
import { executeGuarded } from "../guard.ts";
import type { RunResult } from "../run.ts";
import type { SimSchedule } from "../schedule.ts";
import { Incarnation, Scheduler } from "../world/clock.ts";
import { findLeaderless, replicasOf } from "../world/cluster_state.ts";
import { createSiteFetch } from "../world/fetch.ts";
import { HOME } from "../world/geography.ts";
import { SimNetwork } from "../world/network.ts";
import { SeededRandom } from "../world/random.ts";
import { type Schedule, simulatedGlobals } from "../world/runtime.ts";
import { SimNode } from "../world/sim_node.ts";
import { Trace } from "../world/trace.ts";

export const BOOT_MS_MAX = 30_000;
/** The size to which Linux lets a socket's send buffer grow. */
const SOCKET_BUFFER_BYTES = 4 * 1024 * 1024;
/** The log events that say that a peer was taken for dead. */
const ALARMS = /^(?:peer\.link_lost|peer\.inbound_closed|node\.cut_off|member\.status_changed)$/;

/** The members of the cluster. */
export interface Cast {
  readonly voterCount: number;
  readonly replication: number;
  /** Whether the read replica `edge` follows the voters. */
  readonly hasReadReplica: boolean;
  /** Returns the zone of a member. */
  findZone(name: string): string;
}

export class SiteStage {
  readonly scheduler = new Scheduler();
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly network: SimNetwork;
  /** The voters, and then the read replica, if there is one. */
  readonly nodes: readonly SimNode[];
  readonly invariants: Invariants;
  readonly checks: ClusterChecks;
  readonly fetchAtHome: typeof fetch;
  /** Replacements for the globals that the clients use. */
  readonly globals: Readonly<Record<string, unknown>>;
  /** The log lines that have reported a peer as lost. */
  readonly alarms: string[] = [];
  /** Number of times that a node has given up the lead because of its links. */
  resignations = 0;
  readonly #seed: SimSchedule["seed"];

  constructor({ seed, options }: SimSchedule, record: boolean, cast: Cast) {
    const { scheduler } = this;
    this.#seed = seed;
    const random = this.random = new SeededRandom(seed);
    const trace = this.trace = new Trace(record);
    const network = this.network = new SimNetwork(scheduler, random, {
      delayMsMean: options.networkDelayMsMean,
      splitChance: 0,
      mergesWrites: true,
      bufferBytes: SOCKET_BUFFER_BYTES,
    });
    const host = {
      ...{ scheduler, trace, network, random, syncDelayMsMean: options.syncDelayMsMean },
      onEnd: ({ name }: SimNode, why: string) => this.fail("no node ends itself", name + why),
      onLog: (name: string, message: string, { event }: Record<string, unknown>) => {
        if (ALARMS.test(`${event}`) && message !== "member is alive") {
          this.alarms.push(`${name}: ${message}`);
        }
        if (event === "leader.links_too_narrow") this.resignations++;
      },
    };
    const voters = Array.from({ length: cast.voterCount }, (_, i) => ({
      name: `n${i}`,
      peer: `n${i}:1`,
    }));
    const names = [...voters.map(({ name }) => name), ...cast.hasReadReplica ? ["edge"] : []];
    const nodes = this.nodes = names.map((name, i) =>
      new SimNode(host, {
        name,
        peer: `${name}:1`,
        http: `${name}:80`,
        ...i < voters.length
          ? { initial: voters, join: [] }
          : { initial: [], join: [voters[0].peer], role: "read-replica" },
        zone: cast.findZone(name),
        partitions: options.partitions,
        replication: cast.replication,
        spreadsLeaders: !options.gathersLeaders,
        weight: 1,
        secret: new Uint8Array(32).fill(7),
        dialOverrides: new Map(),
        valueSizeBytesMax: VALUE_SIZE_BYTES_MAX_HARD,
        logSizes: { segmentSizeBytes: 8 << 20, batchSizeBytesMax: 4 << 20 },
        snapshotLogBytes: SNAPSHOT_LOG_BYTES,
        ...options.logWindowBytes && { logWindowBytes: options.logWindowBytes },
        deadAfterMs: 600_000,
        raiseLevelAfterMs: 0,
        requestTimeoutMs: 5000,
      })
    );
    const home = new Incarnation(scheduler, `${HOME} clients`);
    this.fetchAtHome = createSiteFetch(network, home, nodes);
    const later: Schedule = (delayMs, callback) => home.schedule(delayMs, callback);
    this.globals = simulatedGlobals(scheduler, later, random.stream("globals"));
    const invariants = this.invariants = new Invariants(nodes);
    const shape = { partitions: options.partitions, deadAfterMs: 0 };
    this.checks = new ClusterChecks({ network, nodes, invariants }, random, shape);
    scheduler.afterEvent = () => {
      trace.mark(scheduler.nowMs, scheduler.eventCount);
      invariants.check();
    };
  }

  /** Executes a run of `sceneCount` scenes, and then the checks of every cluster. */
  async run(sceneCount: number, play: () => Promise<void>): Promise<RunResult> {
    const failure = await executeGuarded({
      fail: (invariant, message) => this.fail(invariant, message),
      execute: async () => {
        await play();
        for (const node of this.nodes) node.start();
        await this.checks.conclude();
      },
    }, this.globals);
    return {
      seed: this.#seed,
      traceHash: this.trace.hash,
      simulatedMs: this.scheduler.nowMs,
      events: this.scheduler.eventCount,
      operations: sceneCount,
      unknown: 0,
      elections: this.invariants.elections,
      undecided: false,
      failure,
      lines: this.trace.lines,
      recorder: undefined,
      calls: [],
    };
  }

  awaitReady(nodes: readonly SimNode[]): Promise<void> {
    const isReady = ({ process }: SimNode) => process?.running?.node.api.ready().ready === true;
    const areReady = () => nodes.every(isReady) && findLeaderless(nodes) === undefined;
    return this.scheduler.runUntil("the nodes are ready", BOOT_MS_MAX, areReady);
  }

  /** Returns a test of whether `member` lacks an entry that has been applied by now. */
  markPositions(member: SimNode): () => boolean {
    const marks = new Map<number, number>();
    for (const { partition, replica } of replicasOf(this.nodes)) {
      marks.set(partition, Math.max(marks.get(partition) ?? 0, replica.appliedIndex));
    }
    return () =>
      replicasOf([member]).filter(({ partition, replica }) =>
        replica.appliedIndex >= marks.get(partition)!
      ).length < marks.size;
  }

  note(text: string): void {
    this.trace.note(this.scheduler.nowMs, "links", text);
  }

  fail(invariant: string, message: string): void {
    this.invariants.pending ??= new Violation(invariant, message);
  }
}
