// The cluster and the clients of one run of the theme `sustained-load`.

import { assert } from "@std/assert";
import type { Environment, NamedNode } from "../../workloads/api/environment.ts";
import { Excuses } from "../../workloads/api/excuses.ts";
import { waitFor } from "../../workloads/api/rounds/round.ts";
import { type Schedule, simulatedFetch, simulatedGlobals } from "../../world/runtime.ts";
import { Incarnation, Scheduler } from "../../world/clock.ts";
import { dropReservations, findReservations, listStores } from "../../world/cluster_state.ts";
import { Violation } from "../../checks/invariants.ts";
import { SimNetwork } from "../../world/network.ts";
import { SeededRandom } from "../../world/random.ts";
import { limit } from "../../reach/recorder.ts";
import type { SimSchedule } from "../../schedule.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { Cluster } from "../tools/cluster.ts";
import { Trace } from "../../world/trace.ts";
import { Client, REQUESTS, Shared, WAIT_MS_MAX } from "./requests.ts";
import type { ProgressOptions } from "./theme.ts";

/**
 * Time within which every request must succeed. With up to 8 ms for a round trip, that is about ten
 * turns of the slowest kind of request. An endless script extends it by its time limit.
 */
export const REQUEST_MS_MAX = 2000;
/** The production value, so that a starved request shows as slow before it fails. */
const REQUEST_TIMEOUT_MS = 5000;
const READY_MS_MAX = 10_000;
const RECOVERY_MS = 4000;
/** Pause of a writer after an error, which keeps a run with a lost node cheap. */
const BACKOFF_MS = 200;

/** Clients that repeat their requests without a pause. */
export interface Load {
  /** Waits until the clients have finished `count` further requests. */
  completes(count: number): Promise<void>;
  /** Returns whether every client finishes two further requests within `limitMs`. */
  allComplete(limitMs: number): Promise<boolean>;
  stop(): Promise<unknown>;
}

export class Stage {
  readonly scheduler = new Scheduler();
  readonly trace: Trace;
  readonly options: ProgressOptions;
  readonly cluster: Cluster;
  readonly env: Environment<SimNode>;
  /** Replacements for the globals that the SDK uses. */
  readonly globals: Readonly<Record<string, unknown>>;
  readonly excuses: Excuses;
  readonly shared: Shared;
  readonly clients: Client[] = [];
  /** Number of requests that have succeeded. */
  completed = 0;
  readonly #schedule: SimSchedule;
  readonly #boundMs: number;

  constructor(schedule: SimSchedule, record: boolean) {
    const { scheduler } = this;
    const { seed, options } = this.#schedule = schedule;
    this.options = options.progress!;
    const trace = this.trace = new Trace(record);
    const random = new SeededRandom(seed);
    // Delays vary little, so that a few samples measure a latency.
    const network = new SimNetwork(scheduler, random, {
      delayMsMin: 0.8 * options.networkDelayMsMean,
      delayMsMean: 0.2 * options.networkDelayMsMean,
      splitChance: 0,
      mergesWrites: options.mergesWrites,
    });
    const onEnd = ({ name }: SimNode, why: string) => this.fail("no node ends itself", name + why);
    const { syncDelayMsMean, tokens, snapshotLogBytes } = options;
    const host = { scheduler, trace, network, random, syncDelayMsMean, tokens, onEnd };
    const config = {
      snapshotLogBytes,
      valueSizeBytesMax: 1024 * 1024,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
    };
    const { nodes, invariants, injector } = this.cluster = new Cluster(host, {
      ...options,
      prefix: "n",
      config,
    });
    this.excuses = new Excuses({ network, nodes, injector });
    // The ledger of versions is for migrations.
    invariants.onReplica = undefined;
    const process = new Incarnation(scheduler, "user");
    const later: Schedule = (delayMs, callback) => process.schedule(delayMs, callback);
    const fetch = simulatedFetch(later, random.stream("fetch"), nodes, () => 0);
    this.globals = simulatedGlobals(scheduler, later, random.stream("globals"));
    this.env = {
      random: random.stream("clients"),
      nodes,
      locate: ({ name }) => ({ url: `http://${name}:80`, redis: `${name}:90` }),
      network: network.forNode(process),
      fetch,
      sdkOptions: { fetch, fetchMayResend: false, timeoutMs: WAIT_MS_MAX },
      hasClockFaults: false,
      interruptChance: () => 0,
      featureLevel: () => Math.min(...listStores(nodes).map(({ level }) => level)),
      sleep: (delayMs) => new Promise((resolve) => later(delayMs, resolve)),
      note: (who, what) => trace.note(scheduler.nowMs, who, what.slice(0, 200)),
      onError: (message, request) => {
        const violation = this.excuses.check(message, request);
        if (violation !== undefined) this.fail("every request succeeds", violation);
      },
      waives: (check, request) => this.excuses.waives(check, request),
    };
    this.shared = new Shared(this.env);
    const hasEndless = this.options.contenders.flat().some((kind) => kind.startsWith("endless"));
    this.#boundMs = REQUEST_MS_MAX + (hasEndless ? 2 * limit("REDIS_LONG_MS_MAX") : 0);
  }

  fail(invariant: string, message: string): void {
    this.cluster.invariants.pending ??= new Violation(invariant, message);
  }

  addClient(name: string, place: { node?: NamedNode; token?: string } = {}): Client {
    const { node = this.env.random.pick(this.env.nodes), token = "root" } = place;
    const ownToken = this.#schedule.options.tokens ? token : undefined;
    this.clients.push(new Client(this.env, this.shared, name, node, ownToken));
    return this.clients.at(-1)!;
  }

  /** Sends a request, checks that it succeeds in time, and returns its latency. */
  async send(
    client: Client,
    kind: string,
    request: (client: Client) => Promise<unknown>,
  ): Promise<number> {
    const { env, scheduler } = this;
    const startMs = scheduler.nowMs;
    const describe = () => ({ node: client.node, elapsedMs: scheduler.nowMs - startMs });
    const timer = scheduler.schedule(this.#boundMs, () => {
      if (env.waives("a request finishes in time", describe())) return;
      const detail = `${kind} of ${client.name} has not ended after ${this.#boundMs} ms`;
      this.fail("every request finishes in time", detail);
    });
    const error = await client.send(request);
    timer.cancel();
    const latencyMs = scheduler.nowMs - startMs;
    env.note(client.name, `${kind} took ${latencyMs.toFixed(1)} ms ${error?.message ?? ""}`);
    if (error === undefined) this.completed++;
    else {
      env.onError(`${error.message} (${kind})`, describe());
      await env.sleep(BACKOFF_MS);
    }
    return latencyMs;
  }

  /** Runs `task` once the writers, which use `nodes`, are under way. They stop when it ends. */
  async underLoad(
    task: (load: Load) => Promise<unknown>,
    nodes: readonly NamedNode[] = this.env.nodes,
  ): Promise<void> {
    const { env, options: { writers } } = this;
    const counts = writers.map(() => 0);
    const total = () => counts.reduce((a, b) => a + b);
    let isOver = false;
    const loops = writers.map(async (kind, i) => {
      const client = this.addClient(`w${i}`, { node: env.random.pick(nodes) });
      for (; !isOver; counts[i]++) await this.send(client, kind, REQUESTS[kind]);
    });
    const load: Load = {
      async completes(count) {
        for (const goal = total() + count; total() < goal;) await env.sleep(5);
      },
      allComplete(limitMs) {
        const before = [...counts];
        return waitFor(env, limitMs, () => counts.every((count, i) => count >= before[i] + 2));
      },
      stop: () => (isOver = true, Promise.all(loops)),
    };
    const run = async () => {
      await load.completes(writers.length);
      await task(load);
    };
    await Promise.all([run().finally(load.stop), this.#dropReservations(() => isOver), ...loops]);
  }

  async #dropReservations(isOver: () => boolean): Promise<void> {
    const { nodes, random, sleep, note } = this.env;
    for (let left = this.options.drops; left > 0 && !isOver(); await sleep(random.int(60))) {
      if (findReservations(nodes) === undefined) continue;
      note("fault", "dropping reservations");
      dropReservations(nodes, () => random.chance(0.7));
      left--;
    }
  }

  /** Injects the schedule's faults, and heals them at the end of the safety phase. */
  async injectFaults(): Promise<void> {
    const { faults, options: { safetyMs } } = this.#schedule;
    const { injector } = this.cluster;
    for (const fault of faults) this.scheduler.schedule(fault.atMs, () => injector.inject(fault));
    await this.env.sleep(safetyMs);
    injector.heal(undefined);
  }

  /** Waits until the healed cluster has recovered, after which no error is excused. */
  async recover(): Promise<void> {
    const isReady = await waitFor(this.env, READY_MS_MAX, () => this.cluster.isReady());
    assert(isReady, "the healed cluster is not ready");
    await this.env.sleep(RECOVERY_MS);
    this.excuses.clear();
  }
}
