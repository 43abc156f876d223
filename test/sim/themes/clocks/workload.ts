// Self-checking workload that moves all clocks (`moves.ts`), and compares absolute deadlines, due
// times, relative TTLs and locks with the true time. Its clients have the majority's clock.
//
// - Nothing ends early, except by the corrections forward since it was written. A lock never does.
// - Nothing ends late in an undisturbed cluster. Otherwise the clocks' errors bound the delay.

import { EARLY_EXPIRY_MS_MAX } from "../../../../src/base/clock_error.ts";
import { formatSortableTime } from "../../../../src/client/coordination/delayed_messages.ts";
import type { Store } from "../../../../src/store/mod.ts";
import { TestClient } from "../../../redis/client.ts";
import { Incarnation, type Scheduler, SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import { replicasOf } from "../../world/cluster_state.ts";
import type { Fault } from "../../faults/faults.ts";
import { HttpClient } from "../../workloads/http_client.ts";
import type { Invariants } from "../../checks/invariants.ts";
import { countWaiver } from "../../checks/tally.ts";
import type { SimNetwork } from "../../world/network.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { SimNode } from "../../world/sim_node.ts";
import type { HttpResponse } from "../../workloads/workload.ts";
import type { ClockMove, ClockOptions } from "./moves.ts";

const KINDS = ["absolute", "absolute", "due", "relative", "lock"] as const;
const LIVES_MS = [400, 1500, 3000];
const LATE_MS_MAX = 300;
/** Network delay up to which the documented error of a deadline applies. */
const ROUND_TRIP_MS_MAX = 50;
/** Time in which a leader learns of a move from its peers. */
const NOTICE_MS = 500;
/** Part of a sleep by which a relative TTL may be late, as documented. */
const UNCOUNTED_SLEEP_MS_MAX = 2000;
const INTERVAL_MS = 400;
const POLL_MS = 250;
const REDIS_TIMEOUT_MS = 1000;

export interface ClockHost {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly random: SeededRandom;
  readonly nodes: readonly SimNode[];
  readonly invariants: Pick<Invariants, "elections">;
  /** Name of the clients' machine in the network. */
  readonly clientHost: string;
  fail(invariant: string, message: string): void;
}

/** Something that was written to end after `lifeMs`. */
interface Item {
  readonly kind: typeof KINDS[number];
  readonly name: string;
  readonly lifeMs: number;
  /** The due time of a delayed message, by its queue's clock. */
  dueMs?: number;
}

function sumMs(moves: readonly ClockMove[], counts: (move: ClockMove) => boolean): number {
  return moves.filter(counts).reduce((sum, { byMs }) => sum + Math.abs(byMs), 0);
}

export class ClockWorkload {
  busy = 0;
  readonly #host: ClockHost;
  readonly #options: ClockOptions;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  readonly #process: Incarnation;
  /** Largest error of the one clock that may be wrong. */
  readonly #skewMs: number;
  /** The moves so far. */
  readonly #moves: ClockMove[] = [];
  /** Number of moves that happened before all nodes had noticed the previous one. */
  #hastyMoveCount = 0;
  #movedMs = 0;
  /** The sleep so far that must count toward relative TTLs. */
  #countedMs = 0;
  #itemCount = 0;
  #isStopped = false;

  constructor(host: ClockHost, options: ClockOptions, faults: readonly Fault[]) {
    this.#host = host;
    this.#options = options;
    this.#random = host.random.stream("clock workload");
    this.#http = new HttpClient(host.scheduler, this.#random);
    this.#process = new Incarnation(host.scheduler, host.clientHost);
    const errorsMs = faults.map((fault) =>
      fault.kind === "clock-rate" ? Infinity : fault.kind === "wall-jump" ? fault.offsetMs : 0
    );
    this.#skewMs = Math.max(0, ...errorsMs.map(Math.abs));
  }

  start(): void {
    for (const move of this.#options.moves) {
      this.#host.scheduler.schedule(move.atMs, () => this.#moveClocks(move));
    }
    this.#spawn(async () => {
      // A partition's rules depend on the kinds that it holds.
      const kinds = [this.#random.pick(KINDS), ...KINDS.filter(() => this.#random.chance(0.6))];
      for (; !this.#isStopped; await this.#http.pause(this.#random.between(0, 2 * INTERVAL_MS))) {
        const [kind, lifeMs] = [this.#random.pick(kinds), this.#random.pick(LIVES_MS)];
        const name = `clock${this.#itemCount++}`;
        this.#spawn(() => this.#follow({ kind, name, lifeMs: kind === "lock" ? 2000 : lifeMs }));
      }
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  #spawn(task: () => Promise<void>): void {
    this.busy++;
    task().catch((error) => this.#host.fail("answers make sense", `${error?.stack ?? error}`))
      .finally(() => this.busy--);
  }

  #moveClocks(move: ClockMove): void {
    if (!this.#knowsTime()) this.#hastyMoveCount++;
    this.#moves.push(move);
    this.#movedMs = this.#host.scheduler.nowMs;
    for (const node of this.#host.nodes) {
      if (move.kind === "sleep") node.suspend(move.byMs);
      else node.jumpWall(node.wallOffsetMs + move.byMs);
    }
    this.#spawn(() => this.#checkStreamId());
    if (move.kind !== "sleep") return;
    this.#countedMs += Math.max(0, move.byMs - UNCOUNTED_SLEEP_MS_MAX - this.#skewMs);
    if (this.#moves.length === 1 && this.#countedMs > 0) this.#spawn(() => this.#writeOnWaking());
  }

  /** Compares the first ID of a stream with the wall clock, once the nodes know of the last move. */
  async #checkStreamId(): Promise<void> {
    const moveCount = this.#moves.length;
    await this.#http.pause(NOTICE_MS);
    const [key, sentMs] = [`clock-stream${moveCount}`, this.#wallMs];
    const isExact = () => this.#moves.length === moveCount && this.#knowsTime() && this.#isPrompt();
    // If one clock is wrong, a leader may take seconds to accept a clock jump.
    if (this.#skewMs > 0 || !isExact()) return;
    const id = await this.#call("XADD", key, "*", "f", "v");
    const errorMs = typeof id === "string" && isExact()
      ? Math.max(sentMs - parseInt(id), parseInt(id) - this.#wallMs)
      : 0;
    if (errorMs > LATE_MS_MAX) this.#host.fail("answers make sense", `${id} is ${errorMs} ms off`);
  }

  /** Sets a TTL before the nodes can have confirmed their sleep, which must not count toward it. */
  async #writeOnWaking(): Promise<void> {
    const item = { kind: "relative", name: "clock-waking", lifeMs: 3000 } as const;
    const earliestMs = this.#movedMs + item.lifeMs - EARLY_EXPIRY_MS_MAX - ROUND_TRIP_MS_MAX;
    if (!this.#isPrompt() || !await this.#write(item)) return;
    await this.#http.pause(2 * NOTICE_MS);
    if (!await this.#hasEnded(item) || this.#moves.length > 1 || !this.#isPrompt()) return;
    if (this.#host.scheduler.nowMs >= earliestMs) return;
    this.#host.fail("no deadline is early", `${item.name} has lost the sleep before its write`);
  }

  get #wallMs(): number {
    const offsetMs = this.#moves.reduce((sum, { byMs }) => sum + byMs, 0);
    return Math.floor(SIMULATION_EPOCH_MS + this.#host.scheduler.nowMs + offsetMs);
  }

  #listClocks() {
    return this.#host.nodes.flatMap(({ process }) =>
      process?.running?.node.transport.clusterClock ?? []
    );
  }

  /** Returns whether every running node has learned the majority's time. */
  #knowsTime(): boolean {
    return this.#listClocks().every((clock) => {
      const { earliestMs, latestMs, isUnconfirmed } = clock.read();
      const errorMs = Math.max(this.#wallMs - earliestMs, latestMs - this.#wallMs);
      return !isUnconfirmed && errorMs < EARLY_EXPIRY_MS_MAX / 2;
    });
  }

  /** Returns whether the nodes' links are fast enough for the documented error. */
  #isPrompt(): boolean {
    const errorMsMax = EARLY_EXPIRY_MS_MAX + ROUND_TRIP_MS_MAX;
    return this.#listClocks().every(({ jumps }) => jumps.errorMsMax <= errorMsMax);
  }

  #listStores(): Store[] {
    return replicasOf(this.#host.nodes)
      .flatMap((hosted) => hosted.kind === "data" ? [hosted.machine.store] : []);
  }

  /** Returns the logged lag of each running replica's store. */
  #measureLagsMs(): Map<Store, number> {
    const stores = this.#listStores();
    return new Map(
      stores.map((store) => [store, Math.max(store.clockLagMs, store.wall?.behindMs ?? 0)]),
    );
  }

  /** Returns a string that changes with each event which may leave partition time behind. */
  #describeDisturbances(): string {
    const gaps = this.#listClocks().map(({ restartCount, repayCount }) =>
      restartCount + repayCount
    );
    return `${this.#host.invariants.elections} ${this.#hastyMoveCount} ${gaps}`;
  }

  /** Writes an item, and watches it until it expires. */
  async #follow(item: Item): Promise<void> {
    const { scheduler } = this.#host;
    const { kind, name, lifeMs } = item;
    const [sentMs, moveCount] = [scheduler.nowMs, this.#moves.length];
    const disturbances = this.#describeDisturbances();
    const countedMs = this.#countedMs;
    const knewTime = this.#knowsTime();
    const { elections } = this.#host.invariants;
    const lagsMs = this.#measureLagsMs();
    if (!this.#isPrompt() || !await this.#write(item)) return;
    const writtenMs = scheduler.nowMs;
    const isExact = knewTime && this.#knowsTime();
    // A node needs the pings of its peers to learn of a move.
    if (this.#moves.length > moveCount || moveCount > 0 && !isExact) return;
    // A leader follows an earlier jump forward when it is elected or makes up a lag, unless the
    // message is stored already.
    const hasFollowed = this.#host.invariants.elections > elections ||
      this.#measureLagsMs().entries().some(([store, lagMs]) => lagMs < (lagsMs.get(store) ?? 0));
    if (kind === "due" && hasFollowed && this.#moves.some(({ byMs }) => byMs > 0)) {
      return countWaiver("a deadline after all clocks have jumped");
    }
    const sumSinceMs = (counts: (move: ClockMove) => boolean) =>
      kind === "lock" ? 0 : sumMs(this.#moves.slice(moveCount), counts);
    const findEarliestMs = () =>
      sentMs + lifeMs - EARLY_EXPIRY_MS_MAX - ROUND_TRIP_MS_MAX -
      sumSinceMs(({ byMs }) => byMs > 0);
    const findLatestMs = () => {
      const endMs = writtenMs + lifeMs + LATE_MS_MAX;
      if (!isExact || disturbances !== this.#describeDisturbances()) {
        return endMs + this.#skewMs + sumMs(this.#moves, () => true);
      }
      // The uncounted part of a sleep may pass for the return of a clock that was set back.
      const sleptMs = sumSinceMs((move) => move.kind === "sleep" && kind !== "relative");
      const shortenedMs = Math.max(
        this.#countedMs - countedMs,
        sleptMs - sumMs(this.#moves, ({ byMs }) => byMs < 0),
      );
      return shortenedMs === 0 ? endMs : Math.max(endMs - shortenedMs, this.#movedMs + NOTICE_MS);
    };

    while (scheduler.nowMs < findEarliestMs() - 10 && !this.#isStopped) {
      await this.#http.pause(Math.min(4 * POLL_MS, findEarliestMs() - 10 - scheduler.nowMs));
      if (await this.#hasEnded(item) !== true || !this.#isPrompt()) continue;
      const earlyMs = Math.round(findEarliestMs() - scheduler.nowMs);
      if (earlyMs <= 0) break;
      return this.#host.fail(
        "no deadline is early",
        `${name} (${kind}) is ${earlyMs} ms too early`,
      );
    }
    // Time without a leader does not count for a lease.
    if (kind === "lock") return;
    while (scheduler.nowMs < findLatestMs()) {
      if (this.#isStopped) return;
      await this.#http.pause(POLL_MS);
    }
    const askedMs = scheduler.nowMs;
    if (!this.#isPrompt() || !this.#knowsTime() || !await this.#removeIfRunning(item)) return;
    const lateMs = Math.round(askedMs - findLatestMs());
    if (lateMs < 0) return;
    this.#host.fail("no deadline is late", `${name} (${kind}) is ${lateMs} ms too late`);
  }

  async #write(item: Item): Promise<boolean> {
    const { kind, name, lifeMs } = item;
    if (kind === "absolute") {
      return await this.#call("SET", name, "v", "PXAT", this.#wallMs + lifeMs) === "OK";
    }
    if (kind === "lock") {
      return (await this.#send("POST", "/lock", { name, ttl: lifeMs / 1000 }))?.status === 200;
    }
    if (kind === "due") {
      const timeMs = await this.#readQueueTimeMs(name);
      if (timeMs === undefined) return false;
      item.dueMs = timeMs + lifeMs;
    }
    const query = kind === "relative" ? `?ttl=${lifeMs / 1000}` : "";
    return (await this.#send("PUT", findPath(item) + query, "v"))?.status === 201;
  }

  /** Returns whether the item has expired, or undefined if the request fails. */
  async #hasEnded(item: Item): Promise<boolean | undefined> {
    const { kind, name, dueMs } = item;
    if (kind === "due") {
      const timeMs = await this.#readQueueTimeMs(name);
      return timeMs === undefined ? undefined : timeMs >= dueMs!;
    }
    const response = kind === "lock"
      ? await this.#send("POST", "/lock/holder", { name })
      : await this.#send("GET", findPath(item));
    return response && response.status === 404;
  }

  /** Returns whether the item had not ended. It uses a write, which does not wait for the reaper. */
  async #removeIfRunning(item: Item): Promise<boolean> {
    const response = await this.#send("DELETE", findPath(item));
    if (response === undefined || response.status >= 300) return false;
    return item.kind !== "due" || await this.#hasEnded(item) === false;
  }

  async #readQueueTimeMs(name: string): Promise<number | undefined> {
    const response = await this.#send("POST", "/queue/time", { name });
    return response?.status === 200 ? JSON.parse(response.body).timeMs : undefined;
  }

  #pickNode(isRedis = false): SimNode | undefined {
    const nodes = this.#host.nodes.filter(({ process, config }) =>
      process?.handler !== undefined && (!isRedis || config.redis !== undefined)
    );
    return nodes.length === 0 ? undefined : this.#random.pick(nodes);
  }

  async #send(method: string, path: string, value?: unknown): Promise<HttpResponse | undefined> {
    const node = this.#pickNode();
    const [headers, body] = [{ "content-type": "application/json" }, JSON.stringify(value)];
    const attempt = node && await this.#http.send(node, { method, path, headers, body });
    return attempt?.kind === "decided" ? attempt.response : undefined;
  }

  /** Returns the reply to a Redis command, or undefined if there is none. */
  #call(...words: (string | number)[]): Promise<unknown> {
    const node = this.#pickNode(true);
    if (node === undefined) return Promise.resolve(undefined);
    const call = async () => {
      const network = this.#host.network.forNode(this.#process);
      const client = new TestClient(await network.dial(`${node.name}:90`, REDIS_TIMEOUT_MS));
      this.#process.schedule(REDIS_TIMEOUT_MS, () => client.close());
      return await client.call(...words);
    };
    return new Promise((resolve) => {
      this.#process.schedule(2 * REDIS_TIMEOUT_MS, () => resolve(undefined));
      this.#process.run(() => void call().then(resolve, () => resolve(undefined)));
    });
  }
}

function findPath({ name, dueMs }: Item): string {
  const key = dueMs === undefined ? name : `{queue/${name}}/s/${formatSortableTime(dueMs)}/id`;
  return `/key/${encodeURIComponent(key)}`;
}
