// The whole-API workload. Clients of all frontends share small groups of keys, and each group's
// history must be linearizable with respect to one sequential model. A group is replaced after a
// few dozen requests, so that its history stays quick to check.

import { assert, assertEquals } from "@std/assert";
import { META_PARTITION } from "../../../../src/base/ids.ts";
import { IDEMPOTENCY_RETENTION_MS, IDEMPOTENCY_SPENT_MS_MIN } from "../../../../src/base/limits.ts";
import { REMOTE_GRACE_MS, REMOTE_WAIT_MS } from "../../../../src/node/routing/watch_source.ts";
import type { DataPartition } from "../../../../src/node/serving/data_partition.ts";
import type { Replica } from "../../../../src/replica/replica.ts";
import type { ClientHost } from "../clients.ts";
import { Incarnation, SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import { listStores } from "../../world/cluster_state.ts";
import { countWrongClocks, type Fault } from "../../faults/faults.ts";
import type { SimNetwork } from "../../world/network.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { countWaiver } from "../../checks/tally.ts";
import { runCanary } from "./canary.ts";
import { connectSdk, type Environment, type FailedRequest, TIMEOUT_MS } from "./environment.ts";
import { canThrottle } from "../../limits/ranges.ts";
import type { Excuses } from "./excuses.ts";
import { ExpiryHoldRecorder } from "./expiry_holds.ts";
import { type ClockBounds, hasReply, type Verdict } from "./history.ts";
import { dropHistories, raiseRevisions } from "./housekeeping.ts";
import { HttpUser } from "./http_user.ts";
import { KeyGroup } from "./key_group.ts";
import { checkKeyspace } from "./keyspace.ts";
import { loseOutcomes } from "./lost_outcomes.ts";
import { Mirror } from "./mirror.ts";
import { abbreviate } from "./model/specification.ts";
import { ALL_STYLES, type ApiOptions, type Style, STYLES } from "./options.ts";
import { rejectWhileOverloaded } from "./overload.ts";
import { createRedisRounds } from "./redis/rounds.ts";
import { withoutCapacityLimits } from "./rejections.ts";
import { restartWithLimits } from "./restore_limits.ts";
import { checkAdmin } from "./rounds/admin.ts";
import { ROUND_LOCK_TTL_MS } from "./rounds/coordination.ts";
import { checkFullMemory } from "./rounds/full_memory.ts";
import { ROUND_FACTORIES } from "./rounds/mod.ts";
import { CATCH_UP_MS_MAX, endRound, inRounds, waitFor } from "./rounds/round.ts";
import {
  type Schedule,
  simulatedFetch,
  simulatedGlobals,
  withSilentResend,
} from "../../world/runtime.ts";
import { LEASE_TTL_MS, type Scenario } from "./scenario.ts";
import { SCENARIO_FACTORIES } from "./scenarios.ts";
import { Sockets } from "./sockets.ts";
import { TENANT, Tenant } from "./tenant.ts";
import { TrackingCache } from "./tracking_cache.ts";
import { Users } from "./users.ts";

/** Name of the clients' machine in the simulated network. */
export const CLIENT_HOST = "user";
/** Memory limit of the nodes in a run that fills their memory. Their data never reaches it. */
export const MEMORY_MAX_BYTES = 1024 ** 3;
/** Memory of a full node. It exceeds the limit, because garbage in open pages does not count. */
const FULL_BYTES = Math.ceil(1.01 * MEMORY_MAX_BYTES);
/** The documented error of a deadline beside a clock that drifts by a tenth. */
const DRIFT_LEAD_MS = 100;
/**
 * The documented error between correct clocks. A leader follows the median of its peers' clocks,
 * which it knows only up to the varying delay of their pings.
 */
const LEAD_MS = 50;
/** Faults that restart no node, so that every node keeps knowing the clocks of the others. */
const NON_RESTARTING_KINDS: readonly string[] = [
  ...["pause", "partition", "isolate", "bridge", "ring", "one-way", "clog", "slow-link", "refuse"],
  ...[
    "reset",
    "late-frames",
    "wall-jump",
    "clock-rate",
    "slow-sync",
    "snapshot",
    "transfer",
    "move",
  ],
];
/** Disturbances that recur at random until the workload calms down. */
const RECURRING = [
  "lost responses",
  "lost outcomes",
  "interrupted calls",
  "dropped histories or raised revisions",
] as const;
const GROUP_ENTRIES_MAX = 40;
const GROUP_UNKNOWN_MAX = 4;
/** Number of further groups that a run starts, spread over its safety phase. */
const RUN_GROUPS_MAX = 24;
const MIRRORS_MAX = 3;
const SCENARIO_CLIENTS = 2;
const SPECULATIVE_STYLES: readonly Style[] = ["multi", "eval", "pipeline"];
/** Maximum lag of partition time. */
const LAG_MS = 100;
/** Idle time before a restart, long enough to detect a partition time that has stopped. */
const IDLE_MS = 2000;

interface Host extends ClientHost {
  readonly network: SimNetwork;
  readonly faults: readonly Fault[];
  readonly excuses: Excuses;
}

export class ApiWorkload {
  /** Replacements for the globals that the SDK uses. */
  readonly globals: Readonly<Record<string, unknown>>;
  /** Number of running tasks. */
  busy = 0;
  readonly #host: Host;
  readonly #options: ApiOptions;
  readonly #env: Environment<SimNode>;
  /** Process of all clients, which a fault can pause. */
  readonly #process: Incarnation;
  readonly #groups: KeyGroup[] = [];
  readonly #expiryHolds = new ExpiryHoldRecorder((message) => this.#host.onViolation(message));
  readonly #current: KeyGroup[] = [];
  readonly #mirrors: (Mirror | TrackingCache)[] = [];
  readonly #scenarios: Scenario[];
  readonly #tenant: Tenant | undefined;
  readonly #excuses: Excuses;
  #isStopped = false;
  /** Whether the disturbances have stopped. */
  #isCalm = false;
  /** Number of clients that are running scenarios or rounds. */
  #programCount = 0;
  /** Number of errors so far, all of which were excused. */
  #errorCount = 0;
  /** The partition whose leader rejects all proposals, if any. */
  #overloaded: number | undefined;
  #calmFromMs = Infinity;
  #groupsBeforeRestart = Infinity;

  constructor(host: Host, options: ApiOptions) {
    this.#host = host;
    this.#options = options;
    const { scheduler, nodes, trace } = host;
    const random = host.random.stream("api");
    this.#excuses = host.excuses;
    const whileRunning = (chance: number) => () => this.#isCalm ? 0 : chance;
    this.#process = new Incarnation(scheduler, CLIENT_HOST);
    const schedule: Schedule = (delayMs, callback) => this.#process.schedule(delayMs, callback);
    const fetch = simulatedFetch(
      schedule,
      random.stream("fetch"),
      nodes,
      whileRunning(options.lossChance),
    );
    const { streams = false, scenarios = [] } = options;
    // The SDK keeps the runtime's own `fetch` from resending.
    const resends = !streams && (options.resends ?? false);
    const network = host.network.forNode(this.#process);
    const lossChance = whileRunning(options.lossChance);
    const sockets = new Sockets(host.network, nodes, random.stream("sockets"), lossChance);
    this.globals = {
      ...simulatedGlobals(scheduler, schedule, random.stream("globals")),
      ...streams && sockets.globals(network, fetch),
    };
    const hasWallJump = host.faults.some(({ kind }) => kind === "wall-jump");
    const hasDrift = host.faults.some((fault) => fault.kind === "clock-rate" && fault.rate !== 1);
    this.#env = {
      random,
      nodes,
      locate: ({ name }) => ({ url: `http://${name}:80`, redis: `${name}:90` }),
      network,
      fetch,
      sdkOptions: {
        ...!streams && { fetch: resends ? withSilentResend(fetch) : fetch },
        fetchMayResend: resends,
        timeoutMs: TIMEOUT_MS,
        attemptTimeoutMs: 600,
      },
      hasClockFaults: hasDrift && countWrongClocks(host.faults) > 1,
      hasDrift,
      keepsCommandsWhole: !Object.keys(host.options.limits ?? {})
        .some((name) => /^(TXN|READ|VALUE_SCOPE|REDIS_(CONFLICTS|BACKLOG|LONG))_/.test(name)),
      mayExpireLate: hasWallJump,
      interruptChance: whileRunning(options.interruptChance),
      featureLevel: () => Math.min(...listStores(nodes).map(({ level }) => level)),
      sleep: (delayMs) => new Promise((resolve) => schedule(delayMs, resolve)),
      note: (who, what) => trace.note(scheduler.nowMs, who, abbreviate(what)),
      onError: (message, request) => this.#onError(message, request),
      waives: (check, request) => this.#excuses.waives(check, request),
    };
    this.#scenarios = [
      ...scenarios.map((name) => SCENARIO_FACTORIES[name](this.#env, options.habits ?? [])),
      ...(options.rounds ?? []).map((name) => ROUND_FACTORIES[name](this.#env)),
    ];
    const { redisRounds = [] } = options;
    if (redisRounds.length > 0) this.#scenarios.push(createRedisRounds(this.#env, redisRounds));
    this.#tenant = host.options.tokens ? new Tenant(this.#env) : undefined;
  }

  get decided(): number {
    return this.#groups.flatMap(({ history }) => history.entries).filter(hasReply).length;
  }

  get unknown(): number {
    return this.#groups.reduce((sum, group) => sum + countUnknown(group), 0);
  }

  get #nowMs(): number {
    return SIMULATION_EPOCH_MS + this.#host.scheduler.nowMs;
  }

  #onError(message: string, request?: FailedRequest): void {
    this.#env.note("error", message);
    this.#errorCount++;
    this.#host.load.onError(message, request);
  }

  /** Records the disturbances that recur while the clients run. */
  #noteDisturbances(): void {
    const { lossChance, lostOutcomeChance, interruptChance } = this.#options;
    const excuses = this.#excuses;
    if (lossChance) excuses.note("lost responses");
    if (lostOutcomeChance) excuses.note("lost outcomes");
    if (interruptChance) excuses.note("interrupted calls");
    if (this.#options.dropsHistories || this.#options.raisesRevisions) {
      excuses.note("dropped histories or raised revisions");
    }
    if (canThrottle(this.#host.options.limits)) excuses.note("shrunk limits under load");
  }

  /** Observes a replica's proposals, and injects faults into them. */
  tap(partition: DataPartition): void {
    const { lostOutcomeChance = 0 } = this.#options;
    const replica = partition.replica as Replica;
    this.#expiryHolds.tap(partition);
    rejectWhileOverloaded(replica, (id) => !this.#isCalm && id === this.#overloaded);
    if (lostOutcomeChance === 0) return;
    loseOutcomes(replica, () => !this.#isCalm && this.#env.random.chance(lostOutcomeChance));
  }

  start(): void {
    const { groups, clients, clientPauseMsMax = 0, probesStartups } = this.#options;
    const { random, nodes } = this.#env;
    this.#noteDisturbances();
    for (let i = 0; i < groups * clients; i++) {
      this.#spawn(() => this.#runUser(`u${i}`, i % groups));
    }
    for (const scenario of this.#scenarios) {
      for (let i = 0; i < SCENARIO_CLIENTS; i++) this.#spawn(() => this.#runScenario(scenario));
    }
    const tenant = this.#tenant;
    if (tenant !== undefined) this.#spawn(() => this.#repeat(150, () => tenant.step()));
    for (const node of probesStartups ? nodes : []) {
      node.onListen = () => this.#isStopped || this.#spawn(() => this.#probe(node));
    }
    this.#startHousekeeping();
    const { overloadMsMax = 0, fullMemoryMsMax = 0 } = this.#options;
    if (overloadMsMax > 0) {
      this.#disturb(overloadMsMax, () => this.#overload(overloadMsMax));
    }
    if (fullMemoryMsMax > 0) {
      this.#disturb(fullMemoryMsMax / 2, () => this.#fillMemory(fullMemoryMsMax));
    }
    if (clientPauseMsMax === 0) return;
    this.#disturb(1500, () => {
      const pauseMs = random.int(clientPauseMsMax);
      this.#excuses.note("a paused client", pauseMs);
      this.#process.pause();
      this.#host.scheduler.schedule(pauseMs, () => this.#process.resume());
    });
  }

  #startHousekeeping(): void {
    const { random, nodes } = this.#env;
    if (this.#options.dropsHistories) {
      this.#disturb(60, () => dropHistories(random.pick(nodes)));
    }
    if (!this.#options.raisesRevisions) return;
    let floor = 0;
    const raise = () =>
      raiseRevisions(random.pick(nodes), floor += random.pick([10, 1000, 2 ** 32]));
    this.#disturb(500, raise);
  }

  async #overload(durationMsMax: number): Promise<void> {
    const { random, sleep } = this.#env;
    this.#overloaded = META_PARTITION + 1 + random.int(this.#host.options.partitions);
    this.#excuses.note("an overloaded partition", durationMsMax);
    await sleep(random.int(durationMsMax));
    this.#overloaded = undefined;
    // A pause of the clients' process may have prolonged the overload.
    this.#excuses.note("an overloaded partition", 0);
  }

  async #fillMemory(durationMsMax: number): Promise<void> {
    const { random, nodes, sleep } = this.#env;
    const node = random.pick(nodes);
    node.residentBytes = FULL_BYTES;
    this.#excuses.note("a full memory", durationMsMax);
    await sleep(random.int(durationMsMax));
    node.residentBytes = undefined;
    this.#excuses.note("a full memory", 0);
  }

  /** Fills the memory of all nodes, or of one node whose replicas no other node can take. */
  async #checkFullMemory(running: readonly SimNode[]): Promise<void> {
    const { random } = this.#env;
    const countStores = (node: SimNode) =>
      [...node.process!.running!.node.hosting?.stores() ?? []].length;
    // The memory of a read replica does not block writes.
    const voters = running.filter(({ config }) => config.role !== "read-replica");
    const node = random.pick(voters);
    const holdsAll = (one: SimNode) => countStores(one) === this.#host.options.partitions;
    const isAlone = holdsAll(node) && random.chance(0.5) && voters.every(holdsAll);
    const setFull = (isFull: boolean) => {
      for (const full of isAlone ? [node] : running) {
        full.residentBytes = isFull ? FULL_BYTES : undefined;
      }
    };
    await using kv = (await connectSdk(this.#env))!;
    await inRounds(this.#env, "memory", (round) => checkFullMemory(round, setFull)).conclude(kv);
    // A round that a shrunk limit aborted did not wait for the nodes to notice their free memory.
    await this.#env.sleep(IDLE_MS);
  }

  /** Stops the disturbances, while the clients continue. */
  calmDown(): void {
    if (this.#isCalm) return;
    for (const node of this.#env.nodes) node.residentBytes = undefined;
    this.#isCalm = true;
    this.#calmFromMs = this.#nowMs;
    for (const cause of RECURRING) this.#excuses.end(cause);
    this.#endBursts();
  }

  /** Starts the checks for `faults`, which strike soon and last for about `durationMs`. */
  watchSilence(faults: readonly Fault[], durationMs: number): void {
    this.#calmFromMs = this.#nowMs + durationMs;
    this.#spawn(() =>
      runCanary(this.#env, {
        hangs: faults.some(({ kind }) => kind === "pause" || kind === "power-cut"),
        stallMs: this.#stallMs,
        isOver: () => this.#isStopped,
        onError: (error) => this.#host.onViolation(`${(error as Error).stack}`),
      })
    );
  }

  /** Time for which a shrunk limit may stall a watch. */
  get #stallMs(): number {
    // A node drops the responses that exceed these limits while its link to the requester is down.
    // A watch then stalls until its poll of that node times out.
    const { limits } = this.#host.options;
    const dropsResponses = limits?.BUFFERED_RESPONSES_MAX !== undefined ||
      limits?.BUFFERED_RESPONSE_BYTES_MAX === 0;
    return dropsResponses ? REMOTE_WAIT_MS + 2 * REMOTE_GRACE_MS : 0;
  }

  get #hasShrunkLimits(): boolean {
    return Object.keys(this.#host.options.limits ?? {}).length > 0;
  }

  #endBursts(): void {
    // The polls of watches count against this limit, however light the load.
    if (this.#host.options.limits?.INBOUND_REQUESTS_MAX !== undefined) return;
    if (this.#isCalm && this.#programCount === 0) this.#excuses.end("shrunk limits under load");
  }

  stop(): void {
    this.calmDown();
    this.#isStopped = true;
  }

  /** Causes a disturbance at random intervals until the workload calms down. */
  #disturb(pauseMs: number, step: () => unknown): void {
    this.#spawn(() => this.#repeat(pauseMs, step, () => this.#isCalm));
  }

  #spawn(task: () => Promise<void>): void {
    this.busy++;
    task().catch((error) => this.#host.onViolation(`${error?.stack ?? error}`))
      .finally(() => this.busy--);
  }

  /** Calls `step` at random intervals until the workload stops. */
  async #repeat(
    pauseMs: number,
    step: () => unknown,
    isOver = () => this.#isStopped,
  ): Promise<void> {
    const { random, sleep } = this.#env;
    const { load } = this.#host;
    while (await sleep(load.pace(random.between(0, 2 * pauseMs))), !isOver()) await step();
  }

  /** Returns the token of the clients of a slot. With tokens, the first slot is the tenant's. */
  #token(slot: number): string | undefined {
    return this.#tenant && (slot === 0 ? TENANT : "root");
  }

  #addGroup(slot: number): KeyGroup {
    const name = `${this.#token(slot) === TENANT ? "in-" : ""}g${this.#groups.length}`;
    const group = new KeyGroup(
      name,
      this.#env.random.stream(name),
      this.#options,
      () => this.#nowMs,
    );
    this.#groups.push(group);
    return this.#current[slot] = group;
  }

  /** Returns the group of a slot, or undefined if the run has used its share of groups so far. */
  #findGroup(slot: number): KeyGroup | undefined {
    const old = this.#current[slot];
    const isUsable = old !== undefined && old.history.entries.length < GROUP_ENTRIES_MAX &&
      countUnknown(old) < GROUP_UNKNOWN_MAX + this.#options.clients;
    if (isUsable) return old;
    const progress = this.#host.scheduler.nowMs / this.#host.options.safetyMs;
    if (this.#groups.length >= this.#options.groups + progress * RUN_GROUPS_MAX) return undefined;
    const group = this.#addGroup(slot);
    const { random } = this.#env;
    const onError = (error: unknown) => this.#host.onViolation(`${(error as Error).stack}`);
    if (this.#options.tracks && this.#mirrors.length < MIRRORS_MAX) {
      this.#mirrors.push(new TrackingCache(this.#env, group, onError));
    }
    if (this.#mirrors.length < MIRRORS_MAX && random.chance(0.2)) {
      this.#mirrors.push(new Mirror(this.#env, group.prefix, random.chance(0.4), onError));
    }
    return group;
  }

  async #runUser(name: string, slot: number): Promise<void> {
    const users = new Users(this.#env, name, this.#token(slot));
    users.sdk.options = this.#options.sdk ?? {};
    await this.#repeat(this.#options.pauseMs, () => {
      const group = this.#findGroup(slot);
      return group && users.run(this.#env.random.pick(this.#options.styles), group);
    });
    await users.close();
  }

  /** Sends requests to a node that has just started to listen, and may not have a map yet. */
  async #probe(node: SimNode): Promise<void> {
    const users = new Users(
      this.#env,
      `${node.name}-${node.process?.number}`,
      this.#token(1),
      node,
    );
    const styles = [STYLES.http, STYLES.redis].map((all) => this.#env.random.pick<Style>(all));
    const group = this.#current[1];
    if (group !== undefined) await Promise.all(styles.map((style) => users.run(style, group)));
    await users.close();
  }

  async #runScenario(scenario: Scenario): Promise<void> {
    let kv = await connectSdk(this.#env);
    // Programs send bursts, for which shrunk limits would remain an excuse.
    const isOver = () => this.#isStopped || this.#isCalm && this.#hasShrunkLimits;
    this.#programCount++;
    await this.#repeat(100, async () => {
      if ((kv ??= await connectSdk(this.#env)) === undefined) return;
      await scenario.step(kv).catch((error) => {
        if (error.code === "locked" || error.code === "no-lease") return;
        endRound(this.#env, error);
      });
    }, isOver);
    await kv?.close();
    this.#programCount--;
    this.#endBursts();
  }

  /** Starts the checks on the healed, idle cluster, where every valid request must succeed. */
  conclude(): void {
    this.#spawn(async () => {
      const { nodes, sleep } = this.#env;
      const { limits } = this.#host.options;
      for (const mirror of this.#mirrors) await mirror.conclude(this.#stallMs);
      await sleep(2 * LEASE_TTL_MS);
      await this.#tenant?.conclude();
      this.#excuses.clear();
      // The rounds send bursts, and wait only as long as a production cluster may take.
      if (canThrottle(limits)) this.#excuses.note("shrunk limits under load");
      const unfinished = await this.#concludeScenarios(this.#scenarios);
      if (this.#options.rounds?.includes("coordination")) await sleep(ROUND_LOCK_TTL_MS);
      const running = nodes.filter(({ process }) => process?.running !== undefined);
      if (this.#options.fullMemoryMsMax !== undefined) await this.#checkFullMemory(running);
      // The polls of closed watches count against this limit until they time out.
      if (limits?.INBOUND_REQUESTS_MAX !== undefined) await sleep(REMOTE_WAIT_MS);
      const users = new Users(this.#env, "last", this.#token(1), this.#env.random.pick(running));
      const pinned = listPinnedViews(nodes);
      this.#excuses.clear();
      const fresh = this.#addGroup(1);
      for (const style of ALL_STYLES) await users.run(style, fresh);
      for (const group of this.#groups) {
        await users.run("list", group);
        await users.redis.pipeline(group, "final", group.redis.readAll());
      }
      await checkKeyspace(users.redis);
      await users.close();
      await sleep(2 * LEASE_TTL_MS);
      // An interrupted scan may leave its view pinned until the view expires.
      const leaked = listPinnedViews(nodes).filter((name) => !pinned.includes(name));
      assertEquals(leaked, [], "finished scans left views pinned");
      for (const store of listStores(nodes)) {
        const { leases, records, transactions } = store.freeze();
        records.release();
        const left = { leases: leases.count, prepared: transactions.preparedCount };
        assertEquals(left, { leases: 0, prepared: 0 }, "a partition has leftovers");
      }
      if (this.#options.outlastsRetention) await this.#outlastRetention();
      if (this.#options.restartsWhenIdle) await this.#restartWhenIdle(running);
      if (this.#options.administers) await this.#administer();
      if (unfinished.length > 0) await this.#finishRounds(unfinished);
    });
  }

  /** Runs the final checks of `scenarios`. Returns those in which a request failed. */
  async #concludeScenarios(scenarios: readonly Scenario[]): Promise<Scenario[]> {
    await using kv = (await connectSdk(this.#env))!;
    const unfinished: Scenario[] = [];
    for (const scenario of scenarios) {
      const errorCount = this.#errorCount;
      await scenario.conclude(kv);
      if (this.#errorCount > errorCount) unfinished.push(scenario);
    }
    return unfinished;
  }

  /** Restores the capacity limits, and requires rounds that a shrunk limit aborted to finish. */
  async #finishRounds(unfinished: readonly Scenario[]): Promise<void> {
    // A new or repaired replica may apply entries that are older than the snapshots.
    if (
      this.#options.administers || this.#host.faults.some(({ kind }) => kind === "damage-values")
    ) {
      return countWaiver("a scene that never reached its state");
    }
    const limits = this.#excuses.limits = withoutCapacityLimits(this.#excuses.limits);
    await restartWithLimits(this.#env, limits);
    this.#excuses.clear();
    await this.#concludeScenarios(unfinished);
  }

  /** Restarts a node of the idle cluster, which then knows only its disk, and sends it requests. */
  async #restartWhenIdle(running: readonly SimNode[]): Promise<void> {
    const { random, sleep } = this.#env;
    await sleep(IDLE_MS);
    this.#groupsBeforeRestart = this.#groups.length;
    const node = random.pick(running);
    node.crash();
    node.start();
    const isReady = () => node.process?.running?.node.api.ready().ready ?? false;
    assert(await waitFor(this.#env, CATCH_UP_MS_MAX, isReady), `${node.name} did not recover`);
    const send = async (style: Style) => {
      const users = new Users(this.#env, `restart${this.#groups.length}`, this.#token(1), node);
      const group = this.#addGroup(1);
      await users.run(style, group);
      if (await users.redis.connect(node)) {
        await users.redis.pipeline(group, "final", group.redis.readAll());
      }
      await users.close();
    };
    // Any write refreshes the node, so the requests that execute on its own replicas come first.
    await Promise.all([...SPECULATIVE_STYLES, ...SPECULATIVE_STYLES].map(send));
    await Promise.all(this.#options.styles.map(send));
  }

  async #administer(): Promise<void> {
    this.#excuses.note("an admin operation");
    await using kv = (await connectSdk(this.#env))!;
    await inRounds(this.#env, "admin", checkAdmin).conclude(kv);
  }

  /** Idles until everything that has a retention period must be gone. */
  async #outlastRetention(): Promise<void> {
    const { nodes, sleep } = this.#env;
    const { limits = {} } = this.#host.options;
    if (limits.IDEMPOTENCY_PURGES_WHEN_FULL_MAX && limits.IDEMPOTENCY_SESSIONS_MAX_SHARED) {
      // The second set of sessions finds the table full, and must evict the first.
      await this.#spendSessions(limits.IDEMPOTENCY_SESSIONS_MAX_SHARED);
      await sleep(1.1 * IDEMPOTENCY_SPENT_MS_MIN);
      await this.#spendSessions(limits.IDEMPOTENCY_SESSIONS_MAX_SHARED);
    }
    await sleep(1.3 * IDEMPOTENCY_RETENTION_MS);
    assertEquals(listPinnedViews(nodes), [], "views are still pinned");
    // Sessions expire when their partition applies an entry. This request uses no session.
    const http = new HttpUser(this.#env, "last", undefined, nodes.find(({ process }) => process));
    for (let i = 0; i < 40; i++) {
      await http.send({ method: "PUT", path: `/key/tick${i}`, body: "" });
    }
    await sleep(LEASE_TTL_MS);
    const sessions = listStores(nodes).map((store) => store.stats().sessions);
    // A node may use a separate session to forward these writes.
    assertEquals(sessions.filter((count) => count > 1), [], "sessions are left over");
  }

  /** Opens and closes up to `count` sessions in one partition, until its table is full. */
  async #spendSessions(count: number): Promise<void> {
    try {
      for (let i = 0; i < count; i++) {
        await using kv = (await connectSdk(this.#env))!;
        await kv.increment("spent");
      }
    } catch (error) {
      endRound(this.#env, error);
    }
  }

  /** Checks the history of every group. */
  check(): Verdict {
    const { faults, options: { lostNode } } = this.#host;
    const hasFaults = faults.length > 0;
    const hasRestarts = lostNode >= 0 || this.#options.restartsWhenIdle ||
      faults.some(({ kind }) => !NON_RESTARTING_KINDS.includes(kind));
    // A node that restarts while a clock is wrong may start its partitions' time at that clock.
    const mayLag = this.#env.hasClockFaults || this.#env.mayExpireLate && hasRestarts;
    const clock: ClockBounds = {
      lagMs: mayLag ? Infinity : LAG_MS,
      leadMs: this.#env.hasDrift ? DRIFT_LEAD_MS : LEAD_MS,
      lingerMs: 500,
      stableFromMs: hasFaults ? this.#calmFromMs + 2000 : 0,
      holds: this.#expiryHolds.holds,
    };
    if (this.#env.hasClockFaults) {
      countWaiver("expiry beside two wrong clocks");
    } else if (mayLag) countWaiver("a late deadline beside a wrong clock");
    const afterRestart = { ...clock, stableFromMs: Infinity };
    const verdicts = this.#groups.map(({ history }, i) =>
      history.check(i < this.#groupsBeforeRestart ? clock : afterRestart)
    );
    return verdicts.find(({ violation }) => violation !== undefined) ??
      { undecided: verdicts.some(({ undecided }) => undecided) };
  }
}

function countUnknown({ history }: KeyGroup): number {
  return history.entries.filter(({ outcome }) => outcome === "unknown").length;
}

function listPinnedViews(nodes: readonly SimNode[]): string[] {
  return nodes.flatMap(({ process }) => process?.running?.node.hosting?.pinnedViews.pinned ?? []);
}
