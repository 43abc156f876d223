// The machines, the checks and the clients' environment of a run of the theme `general`.

import type { PartitionId } from "../../../../src/base/ids.ts";
import { NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import { WAL_SEGMENT_SIZE_BYTES } from "../../../../src/base/limits.ts";
import type { NodeConfig } from "../../../../src/node/config.ts";
import {
  type Environment,
  type FailedRequest,
  TIMEOUT_MS,
} from "../../workloads/api/environment.ts";
import { Excuses } from "../../workloads/api/excuses.ts";
import { abbreviate } from "../../workloads/api/model/specification.ts";
import {
  type Schedule,
  simulatedFetch,
  simulatedGlobals,
  trackTimers,
} from "../../world/runtime.ts";
import { CLIENT_HOST } from "../../workloads/api/workload.ts";
import { ClusterChecks } from "../../checks/cluster_checks.ts";
import { Incarnation, Scheduler } from "../../world/clock.ts";
import { ClockWorkload } from "../clocks/workload.ts";
import type { Fault } from "../../faults/faults.ts";
import { HttpClient } from "../../workloads/http_client.ts";
import { Injector } from "../../faults/injector.ts";
import { Invariants, Violation } from "../../checks/invariants.ts";
import { listStores } from "../../world/cluster_state.ts";
import { SimNetwork } from "../../world/network.ts";
import type { Outages } from "../../faults/outages.ts";
import { SeededRandom } from "../../world/random.ts";
import { Recorder } from "../../world/recorder.ts";
import type { SimOptions, SimSchedule } from "../../schedule.ts";
import { SimNode } from "../../world/sim_node.ts";
import { tieringConfig } from "../tiering/options.ts";
import { Trace } from "../../world/trace.ts";
import { findLostReply } from "../../workloads/known_outcomes.ts";
import type { BurstHost } from "../../workloads/burst.ts";
import { placeHosts } from "./sites.ts";
import { RELEASED_PROTOCOL } from "../../world/released_protocol.ts";

/** Time after which a supervisor restarts a process that has exited. */
const RESTART_MS = 100;
/** Time for which an event waits for idleness. It waits less for anything else. */
export const WAIT_MS_MAX = 12_000;

export class Stage implements BurstHost {
  readonly scheduler = new Scheduler();
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly recorder: Recorder | undefined;
  readonly nodes: SimNode[] = [];
  readonly invariants = new Invariants(this.nodes);
  readonly injector: Injector;
  readonly excuses: Excuses;
  readonly outages: Outages;
  readonly checks: ClusterChecks;
  readonly clocks: ClockWorkload | undefined;
  readonly env: Environment<SimNode>;
  readonly http: HttpClient;
  readonly partitions: readonly PartitionId[];
  readonly clockSkewMs: number;
  /** The timers that the clients have set, and that are still pending. */
  readonly clientTimers = new Set<object>();
  /** Replacements for the globals that the clients use. */
  readonly globals: Readonly<Record<string, unknown>>;
  /** Whether workloads are running, whose errors need the faults to be sampled. */
  hasClients = false;
  /** The feature level that all replicas have reached. */
  #featureLevel: number;

  constructor({ seed, options, faults }: SimSchedule, record: boolean) {
    const { scheduler, nodes, invariants } = this;
    const random = this.random = new SeededRandom(seed);
    this.#featureLevel = options.beginsOld ? RELEASED_PROTOCOL.newest : NEWEST_LEVEL;
    const trace = this.trace = new Trace(record);
    const recorder = this.recorder = record ? new Recorder(scheduler) : undefined;
    const { networkDelayMsMean: delayMsMean, splitChance, mergesWrites, syncDelayMsMean } = options;
    const network = new SimNetwork(scheduler, random, { delayMsMean, splitChance, mergesWrites });
    if (recorder !== undefined) {
      // The recorder decodes only the peer protocol.
      network.onSend = (link, forward, bytes) =>
        link.from === CLIENT_HOST ? undefined : recorder.sent(link, forward, bytes);
    }
    const host = { scheduler, network, random, trace, recorder, syncDelayMsMean };
    const readDelayMsMean = options.tiering?.readDelayMsMean;
    const onEnd = this.#onEnd.bind(this);
    for (let i = 0; i < options.nodes + (options.readReplicas ?? 0); i++) {
      const { volume } = options.general!.machines[i];
      nodes.push(new SimNode({ ...host, volume, readDelayMsMean, onEnd }, configure(options, i)));
    }
    const { sites } = options.general!;
    if (sites !== undefined) placeHosts(network.geography, sites, nodes, CLIENT_HOST);
    for (const node of nodes) node.jumpWall(options.general!.bootOffsetMs);
    const injector = this.injector = new Injector({ ...host, nodes });
    const excuses = this.excuses = new Excuses({ network, nodes, injector }, options.limits);
    this.outages = excuses.outages;
    const checks = this.checks = new ClusterChecks({ network, nodes, invariants }, random, options);
    const clockHost = {
      ...host,
      nodes,
      invariants,
      clientHost: CLIENT_HOST,
      fail: this.fail.bind(this),
    };
    this.clocks = options.clocks && new ClockWorkload(clockHost, options.clocks, faults);
    this.partitions = checks.truth.groups.slice(1);
    const waitsMs = new Set(faults.filter(({ awaits }) => awaits).map(({ atMs }) => atMs)).size *
      WAIT_MS_MAX;
    this.clockSkewMs = measureSkewMs(faults, options.safetyMs + waitsMs);
    const onError = (message: string, request?: FailedRequest) => {
      const violation = excuses.check(message, request);
      if (violation !== undefined) this.fail("an error needs a reason", violation);
      const lost = findLostReply(this, message, request);
      if (lost !== undefined) this.fail("a failover loses no reply", lost);
    };
    const load = { shortDeadlineChance: 0, pace: (pauseMs: number) => pauseMs, onError };
    this.http = new HttpClient(scheduler, random.stream("http"), 0, load);
    const process = new Incarnation(scheduler, CLIENT_HOST);
    const later: Schedule = (delayMs, callback) => process.schedule(delayMs, callback);
    const findDelayMs = (host: string) => network.geography.measureDelayMs(CLIENT_HOST, host);
    const fetch = simulatedFetch(later, random.stream("fetch"), nodes, () => 0, findDelayMs);
    this.globals = simulatedGlobals(
      scheduler,
      trackTimers(later, this.clientTimers),
      random.stream("globals"),
    );
    this.env = {
      random: random.stream("clients"),
      nodes,
      locate: ({ name }) => {
        const { config } = nodes.find((node) => node.name === name)!;
        return { url: `http://${config.http}`, redis: `${name}:90` };
      },
      network: network.forNode(process),
      fetch,
      sdkOptions: { fetch, fetchMayResend: false, timeoutMs: TIMEOUT_MS, attemptTimeoutMs: 600 },
      hasClockFaults: false,
      hasDrift: faults.some(({ kind }) => kind === "clock-rate"),
      mayExpireLate: this.clockSkewMs > 0,
      keepsCommandsWhole: true,
      interruptChance: () => 0,
      featureLevel: () => this.#findFeatureLevel(),
      sleep: (delayMs) => new Promise((resolve) => later(delayMs, resolve)),
      note: (who, what) => trace.note(scheduler.nowMs, who, abbreviate(what)),
      onError,
      waives: (check, request) => excuses.waives(check, request),
    };
    scheduler.afterEvent = () => {
      trace.mark(scheduler.nowMs, scheduler.eventCount);
      recorder?.recordLeaders(nodes);
      invariants.check();
      if (this.hasClients) excuses.observe();
      checks.observe();
    };
  }

  get clockOffsetMs(): number {
    return this.nodes.map(({ wallOffsetMs }) => wallOffsetMs).sort((a, b) =>
      a - b
    )[this.nodes.length >> 1];
  }

  #findFeatureLevel(): number {
    const maps = this.nodes.flatMap(({ process }) => process?.running?.node.topology.map ?? []);
    const levels = [...listStores(this.nodes), ...maps].map(({ level }) => level);
    // A replica that has just started briefly has a lower level.
    if (levels.length > 0) this.#featureLevel = Math.max(this.#featureLevel, Math.min(...levels));
    return this.#featureLevel;
  }

  pickNode = (): SimNode | undefined => {
    const running = this.nodes.filter(({ process }) => process?.handler !== undefined);
    return running.length === 0 ? undefined : this.env.random.pick(running);
  };

  fail(invariant: string, message: string): void {
    this.invariants.pending ??= new Violation(invariant, message);
  }

  #onEnd(node: SimNode, reason: string, expected: boolean): void {
    if (expected) this.scheduler.schedule(RESTART_MS, () => node.start());
    else this.fail("no node ends itself", `${node.name}: ${reason}`);
  }
}

function configure(options: SimOptions, index: number): NodeConfig {
  const { nodes, spares, general, logWindowBytes, beginsOld } = options;
  const { zone, hasRedis } = general!.machines[index];
  const all = Array.from({ length: nodes }, (_, i) => ({ name: `n${i}`, peer: `n${i}:1` }));
  const [name, isFounder] = [`n${index}`, index < nodes - spares];
  const seeds = all.filter((other) => other.name !== name).map(({ peer }) => peer);
  return {
    name,
    peer: `${name}:1`,
    http: `${name}:80`,
    ...hasRedis &&
      { redis: { plain: `${name}:90`, strict: `${name}:91`, advertise: `${name}:91` } },
    initial: isFounder ? all.slice(0, nodes - spares) : [],
    join: isFounder && !general!.sharesFlags ? [] : seeds,
    ...isFounder && beginsOld && { protocol: RELEASED_PROTOCOL },
    partitions: options.partitions,
    replication: options.replication ?? 3,
    spreadsLeaders: !options.gathersLeaders,
    weight: 1,
    ...zone && { zone },
    ...index >= nodes && { role: "read-replica" },
    secret: new Uint8Array(32).fill(7),
    valueSizeBytesMax: 1024 * 1024,
    dialOverrides: new Map(),
    logSizes: {
      segmentSizeBytes: WAL_SEGMENT_SIZE_BYTES,
      batchSizeBytesMax: WAL_SEGMENT_SIZE_BYTES / 2,
    },
    snapshotLogBytes: options.snapshotLogBytes,
    ...logWindowBytes && { logWindowBytes },
    deadAfterMs: options.deadAfterMs,
    raiseLevelAfterMs: 0,
    requestTimeoutMs: 2000,
    ...tieringConfig(options.tiering, index),
  };
}

/** Returns the largest difference between two wall clocks that `faults` can cause. */
function measureSkewMs(faults: readonly Fault[], durationMs: number): number {
  const offsets = faults.map((fault) => fault.kind === "wall-jump" ? Math.abs(fault.offsetMs) : 0);
  const drifts = faults.map((fault) => fault.kind === "clock-rate" ? Math.abs(fault.rate - 1) : 0);
  return Math.max(0, ...offsets) + Math.max(0, ...drifts) * durationMs;
}
