// A call: as many attempts, at as many nodes, as it takes to get a decided answer within the deadline. Owns
// the policy of retries. Writes go under the client's session or a key, so that no retry acts twice; what a
// call says of its outcome covers all of its attempts (RULES 14).

import { refuseMisnamed } from "../arguments.ts";
import { CallOutcome } from "../call_outcome.ts";
import { type Call, type CallRequest, isWrite, mayTravel } from "./call.ts";
import { PontoonError } from "../error.ts";
import { checkedTimeoutMs, closedError, failed, givenUp, isTooLate } from "./failures.ts";
import type { MapKeeper } from "./map_keeper.ts";
import type { NodePool, PooledNode } from "./node_pool.ts";
import { firstAnswer } from "./race.ts";
import { type Routing, UNKNOWN_PARTITION } from "./routing.ts";
import { Sender, type SenderParts } from "./sender.ts";
import type { CallOptions } from "../types.ts";
import { reasonOf, wasNeverSent } from "./unsent.ts";
import { type Answer, type Verdict, verdictOf } from "./verdict.ts";

export interface CallerParts extends SenderParts {
  readonly keeper: MapKeeper;
  readonly pool: NodePool;
  readonly routing: Routing;
  readonly timeoutMs: number;
  readonly hedgeAfterMs: number | undefined;
}

const BACKOFF_MS_MIN = 10;
const BACKOFF_MS_MAX = 1000;
/** Refusals in a row that name a leader and are followed at once. */
const HOPS_MAX = 3;
/** A node's faults that are tried again: a fault that repeats is a bug, not an outage. */
const FAULTS_MAX = 2;
/** Calls under way of those that are made as one: a few lines to each node. */
const EACH_MAX = 2048;

const NO_OPTIONS: CallOptions = {};
const NO_NODES: ReadonlySet<PooledNode> = new Set();

interface Target {
  node: PooledNode;
  /** Whether it may hand the call on. */
  readonly forward: boolean;
  /** Further nodes that may be asked. */
  readonly hedged: readonly PooledNode[];
}
const NOT_HEDGED: readonly PooledNode[] = [];

const asItIs = (answer: Answer): Answer => answer;

/** All that a write may change. */
function partitionsOf({ partition, partitions }: CallRequest): readonly number[] {
  return partitions ?? [partition ?? UNKNOWN_PARTITION];
}

export class Caller {
  readonly routing: Routing;
  readonly #parts: CallerParts;
  readonly #sender: Sender;
  /** Highest index seen of each partition: no stale read may show less. */
  readonly #applied = new Map<number, number>();
  #closed = false;
  /** Calls, and groups of calls, that `close` waits for, and what it does then. */
  #underWay = 0;
  #idle = () => {};

  constructor(parts: CallerParts) {
    this.routing = parts.routing;
    this.#parts = parts;
    this.#sender = new Sender(parts, this.#applied);
  }

  /** Refuses further calls; resolves when those under way have ended. */
  async close(): Promise<void> {
    this.#closed = true;
    if (this.#underWay > 0) await new Promise<void>((resolve) => this.#idle = resolve);
    await this.#sender.close();
  }

  #ended(): void {
    if (--this.#underWay === 0) this.#idle();
  }

  /** When a call with these options has to have its answer. Throws RangeError. */
  deadlineOf(options: CallOptions, startedMs = performance.now()): number {
    refuseMisnamed(options);
    return startedMs + checkedTimeoutMs(options.timeoutMs ?? this.#parts.timeoutMs);
  }

  /** A decided answer: 2xx, 404 about the key, or 412. Throws PontoonError. */
  call(request: CallRequest, options: CallOptions = NO_OPTIONS): Promise<Answer> {
    return this.ask(() => request, options, asItIs);
  }

  /** The same, for a request that is yet to be made, which may throw, and with the answer as `read` gives it. */
  ask<T>(
    make: () => CallRequest,
    options: CallOptions,
    read: (answer: Answer) => T,
  ): Promise<T> {
    return this.#closed ? Promise.reject(closedError()) : this.#run(make, options, read);
  }

  /** Sends many calls concurrently. Each has a response or a failure of its own. */
  callEach(
    requests: readonly CallRequest[],
    options: CallOptions = NO_OPTIONS,
  ): Promise<(Answer | PontoonError)[]> {
    return this.runRounds((callEach) => callEach(requests, options));
  }

  /** Runs several rounds of calls as one operation: `close` waits for all of them and rejects none. */
  async runRounds<T>(rounds: (callEach: Caller["callEach"]) => Promise<T>): Promise<T> {
    if (this.#closed) throw closedError();
    this.#underWay++;
    try {
      return await rounds((requests, options = NO_OPTIONS) => this.#runEach(requests, options));
    } finally {
      this.#ended();
    }
  }

  async #runEach(
    requests: readonly CallRequest[],
    options: CallOptions,
  ): Promise<(Answer | PontoonError)[]> {
    const deadlineMs = this.deadlineOf(options);
    const { signal } = options;
    const results: (Answer | PontoonError)[] = [];
    let next = 0;
    const work = async () => {
      while (next < requests.length) {
        const place = next++;
        const request = requests[place];
        const isCounted = !(this.#parts.routing.takesCalls && mayTravel(request));
        const timeoutMs = Math.max(1, deadlineMs - performance.now());
        try {
          results[place] = await this.#run(() => request, { signal, timeoutMs }, asItIs, isCounted);
        } catch (error) {
          if (!(error instanceof PontoonError)) throw error;
          results[place] = error;
        }
      }
    };
    await Promise.all(Array.from({ length: Math.min(EACH_MAX, requests.length) }, work));
    return results;
  }

  async #run<T>(
    make: () => CallRequest,
    options: CallOptions,
    read: (answer: Answer) => T,
    isCounted?: boolean,
  ): Promise<T> {
    const call = this.#begin(make(), options, isCounted);
    try {
      if (!this.#enter(call)) await this.#waitToEnter(call);
      for (;;) {
        if (isTooLate(call) || call.signal?.aborted) throw givenUp(call);
        const target = this.#choose(call);
        try {
          const answer = await this.#ask(call, target);
          if (this.#isDecided(call, target.node, answer)) return read(answer);
        } catch (cause) {
          if (cause instanceof PontoonError) throw cause;
          // Nor is it an answer if it can't be read: a proxy's page, say.
          this.#noAnswer(call, target, cause);
        }
        await this.#pause(call);
      }
    } catch (cause) {
      const error = call.outcome.report(cause);
      if (error instanceof PontoonError) call.error = error;
      throw error;
    } finally {
      this.#end(call);
    }
  }

  #begin(
    request: CallRequest,
    options: CallOptions,
    isCounted = request.waitMs === undefined,
  ): Call {
    const { keeper, routing } = this.#parts;
    const startedMs = performance.now();
    const deadlineMs = this.deadlineOf(options, startedMs);
    const isQuick = routing.takesCalls;
    keeper.touch(startedMs);
    if (isCounted) this.#underWay++;
    return {
      request,
      startedMs,
      deadlineMs,
      signal: options.signal,
      isQuick,
      travels: isQuick && mayTravel(request),
      isCounted,
      nowMs: startedMs,
      tried: NO_NODES,
      place: undefined,
      ticket: undefined,
      attempts: 0,
      waitMs: 0,
      outcome: new CallOutcome(),
      hops: 0,
      faults: 0,
      timeouts: 0,
      lastError: undefined,
      error: undefined,
    };
  }

  #end(call: Call): void {
    const { hooks, limiter, session } = this.#parts;
    const { request, startedMs, place, ticket, attempts, error, isCounted } = call;
    if (ticket !== undefined) session.close(ticket);
    if (place !== undefined) limiter.leave(place);
    if (isCounted) this.#ended();
    if (hooks.onCall === undefined) return;
    const { method, route } = request;
    hooks.onCall({ method, route, attempts, durationMs: performance.now() - startedMs, error });
  }

  /** Takes a place among the requests under way, and for a write one in the session; false: not both are free. */
  #enter(call: Call): boolean {
    const { limiter, session } = this.#parts;
    if (call.isCounted) {
      call.place ??= limiter.tryEnter(call.nowMs, call.travels);
      if (call.place === undefined) return false;
    }
    if (call.request.kind !== "session") return true;
    call.ticket = session.tryOpen(...partitionsOf(call.request));
    return call.ticket !== undefined;
  }

  async #waitToEnter(call: Call): Promise<void> {
    const { limiter, session } = this.#parts;
    const { deadlineMs, signal } = call;
    if (call.isCounted && call.place === undefined) {
      call.place = await limiter.wait(deadlineMs, signal, call.travels);
      call.nowMs = performance.now();
      if (call.place === undefined) throw givenUp(call);
    }
    while (!this.#enter(call)) {
      if (call.nowMs >= deadlineMs || signal?.aborted) throw givenUp(call);
      await session.whenMoved(partitionsOf(call.request), deadlineMs);
      call.nowMs = performance.now();
    }
  }

  #choose({ request, tried, nowMs }: Call): Target {
    const { pool, routing, keeper } = this.#parts;
    const { partition, kind } = request;
    if (partition === undefined) {
      const node = kind === "once" ? pool.surest(nowMs, tried) : pool.nearest([], nowMs, tried);
      return { node, forward: true, hedged: NOT_HEDGED };
    }
    const replicas = routing.replicasOf(partition);
    if (kind === "stale") {
      const node = pool.nearest(replicas, nowMs, tried, true);
      const hedged = this.#parts.hedgeAfterMs === undefined
        ? NOT_HEDGED
        : replicas.filter((other) => other !== node && pool.isUsable(other, nowMs)).slice(0, 1);
      return { node, forward: true, hedged };
    }
    const leader = routing.leaderOf(partition);
    if (leader !== undefined && pool.isUsable(leader, nowMs)) {
      return { node: leader, forward: request.forward === true, hedged: NOT_HEDGED };
    }
    if (leader === undefined) keeper.hint();
    // Any replica knows the leader better than this client, and may reach it where this client can't.
    return { node: pool.nearest(replicas, nowMs, tried), forward: true, hedged: NOT_HEDGED };
  }

  #ask(call: Call, target: Target): Promise<Answer> {
    const { node, forward, hedged } = target;
    return hedged.length === 0
      ? this.#sender.send(call, node, forward, call.signal, call.nowMs)
      : this.#askSeveral(call, target);
  }

  /**
   * The first answer of several replicas, each asked a while after the one before. A refusal that may be tried again sends
   * the read on to the next, as silence does, and is the answer only if no replica has a better one. `target` then names
   * the node that gave it.
   */
  async #askSeveral(call: Call, target: Target): Promise<Answer> {
    const { alarms, hedgeAfterMs } = this.#parts;
    const nodes = [target.node, ...target.hedged];
    let refusal: Answer | undefined;
    const askOne = async (node: PooledNode, signal: AbortSignal) => {
      let answer: Answer;
      try {
        answer = await this.#sender.send(call, node, true, signal, performance.now());
      } catch (error) {
        if (!signal.aborted) this.#lostNode(call, node);
        throw error;
      }
      target.node = node;
      if (verdictOf(answer, false).kind !== "retry") return answer;
      refusal = answer;
      throw new Error("refused");
    };
    try {
      return await firstAnswer(nodes, hedgeAfterMs!, alarms, askOne, call.signal);
    } catch (error) {
      if (refusal === undefined || call.signal?.aborted) throw error;
      return refusal;
    }
  }

  /** It may have arrived there, unless there was no connection. Throws if it can't be tried again. */
  #noAnswer(call: Call, { node, hedged }: Target, cause: unknown): void {
    const { request, signal } = call;
    const isUnsent = wasNeverSent(cause);
    if (isWrite(request) && !isUnsent) call.outcome.recordEffect();
    if (signal?.aborted) throw givenUp(call);
    const message = `${node.url} gave no answer: ${reasonOf(cause)}`;
    call.lastError = new Error(message, { cause });
    if (request.kind === "once" && !isUnsent) throw failed(call, "connection", message);
    call.timeouts++;
    call.waitMs = 0;
    if (hedged.length === 0) this.#lostNode(call, node);
  }

  /** Whether it is the call's answer; else it says what comes next. Throws what can't be helped. */
  #isDecided(call: Call, node: PooledNode, answer: Answer): boolean {
    const { request } = call;
    const verdict = request.judge?.(answer) ?? verdictOf(answer, isWrite(request));
    if (verdict.kind !== "decided") {
      call.waitMs = this.#learn(call, node, verdict);
      return false;
    }
    if (request.partition !== undefined) this.noteApplied(request.partition, answer.applied);
    return true;
  }

  /** Takes in what a refusal says; returns how long to wait at least. Throws what can't be helped. */
  #learn(call: Call, node: PooledNode, verdict: Exclude<Verdict, { kind: "decided" }>): number {
    const { routing, pool, keeper } = this.#parts;
    const { partition } = call.request;
    const { error } = verdict;
    call.lastError = error;
    if (error.outcome === "unknown") {
      call.outcome.recordEffect();
      if (call.request.kind === "once") throw error;
    }
    switch (verdict.kind) {
      case "refused":
        throw error;
      case "elsewhere":
        if (partition !== undefined) {
          routing.setLeader(partition, pool.at(pool.urlOf(verdict.leader)));
        }
        keeper.hint(verdict.epoch);
        return ++call.hops <= HOPS_MAX ? -1 : 0;
      case "retry":
        if (verdict.where === "faulty" && ++call.faults > FAULTS_MAX) {
          throw failed(call, error.code, error.message);
        }
        // Half of the wait is the earliest that it would be tried again.
        if (verdict.waitMs / 2 > call.deadlineMs - performance.now()) throw givenUp(call);
        if (verdict.where === "same") return verdict.waitMs;
        if (error.code === "stopping") node.failed(performance.now(), 1000);
        this.#passOver(call, node);
        return 0;
    }
  }

  #lostNode(call: Call, node: PooledNode): void {
    // A partition without quorum says nothing of the others that the node leads.
    if (!node.hasAnsweredSince(call.nowMs)) node.failed(performance.now());
    this.#passOver(call, node);
  }

  /** The next attempt goes elsewhere. */
  #passOver(call: Call, node: PooledNode): void {
    const { routing, keeper } = this.#parts;
    const { partition } = call.request;
    call.tried = new Set([...call.tried, node]);
    if (partition !== undefined && routing.leaderOf(partition) === node) {
      routing.setLeader(partition, undefined);
    }
    keeper.hint();
  }

  /** Waits before the next attempt: exponential, jittered, never past the deadline. */
  async #pause(call: Call): Promise<void> {
    const ceilingMs = Math.min(BACKOFF_MS_MAX, BACKOFF_MS_MIN * 2 ** Math.min(call.attempts, 10));
    const backoffMs = Math.max(call.waitMs, ceilingMs) * (0.5 + Math.random() / 2);
    const pauseMs = Math.min(backoffMs, call.deadlineMs - performance.now());
    if (call.waitMs >= 0 && pauseMs > 0) {
      await this.#parts.alarms.sleep(pauseMs, call.signal).catch(() => {});
    }
    call.nowMs = performance.now();
  }

  /** The log index up to which this client has seen the partition; 0 for none. */
  appliedAt(partition: number): number {
    return this.#applied.get(partition) ?? 0;
  }

  /** Calls `noteApplied` for each partition in the `applied` member of a response. */
  noteAllApplied(applied: Readonly<Record<string, number>>): void {
    for (const [partition, index] of Object.entries(applied)) {
      this.noteApplied(Number(partition), index);
    }
  }

  /** The caller has seen `partition` at this index: no later stale `get` shows less. */
  noteApplied(partition: number, applied: number): void {
    if (applied > (this.#applied.get(partition) ?? 0)) this.#applied.set(partition, applied);
  }
}
