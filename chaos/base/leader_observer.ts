// Leader observer. Polls each node directly, bypassing the faulty links, and records its term and
// leader as time spans.

import { sleep } from "./sleep.ts";
import type { System, SystemNode } from "../types.ts";

/**
 * A period in which a node reported the same term and leader. Times are in ms since the run
 * started.
 */
export interface LeaderSpan {
  readonly node: string;
  readonly term: number;
  /** Undefined if the node knew no leader. */
  readonly leader?: string;
  readonly fromMs: number;
  toMs: number;
}

/** The first observation of a leader in a new term. */
export interface Election {
  /** Time of the observation, up to {@linkcode SEEN_WITHIN_MS} after the election. */
  readonly atMs: number;
  /** Partition ID. Set only in `LeaderObserver.allElections`. */
  readonly partition?: string;
  readonly term: number;
  readonly leader: string;
}

/** Returns the elections that another node won than the one before. */
export function listLeaderChanges(elections: readonly Election[]): Election[] {
  return elections.filter(({ leader }, i) => i > 0 && leader !== elections[i - 1]!.leader);
}

const INTERVAL_MS = 150;
/** Bound on the observation delay. An unresponsive node delays the next poll by this long. */
export const SEEN_WITHIN_MS = 1000;
/** Time without a response after which a node's timeline shows a gap. */
const SILENCE_MS = 4 * INTERVAL_MS;

export class LeaderObserver {
  readonly spans: LeaderSpan[] = [];
  /** Elections of the first partition that the system reports. */
  readonly elections: Election[] = [];
  /** Elections of all partitions. */
  readonly allElections: Election[] = [];
  readonly #terms = new Map<string, number>();
  readonly #system: System;
  readonly #now: () => number;
  readonly #last = new Map<string, LeaderSpan>();
  /** The nodes that responded to their last poll. */
  readonly #responding = new Set<string>();
  /** Below 0, because that is the term of Sentinel's first master. */
  #highestTerm = -1;
  #partition: string | undefined;
  #leader: SystemNode | undefined;

  /** @param now milliseconds since the start of the run */
  constructor(system: System, now: () => number) {
    this.#system = system;
    this.#now = now;
  }

  /** The most recently observed leader of the first partition. */
  get leader(): SystemNode | undefined {
    return this.#leader;
  }

  get term(): number {
    return Math.max(0, this.#highestTerm);
  }

  /** The partition of `elections`, if the system has several. */
  get partition(): string | undefined {
    return this.#partition;
  }

  /** Polls until `stopped` returns true. */
  async watch(stopped: () => boolean): Promise<void> {
    for (;;) {
      // Poll once more after the stop, because a violation often follows an election closely.
      const isLast = stopped();
      // Copy the list, because membership can change. Poll concurrently, because a node can hang.
      await Promise.all([...this.#system.nodes].map((node) => this.#poll(node)));
      if (isLast) return;
      await sleep(INTERVAL_MS);
    }
  }

  async #poll(node: SystemNode): Promise<void> {
    const wasResponding = this.#responding.delete(node.name);
    if (!node.running || node.down) return;
    const askedMs = this.#now();
    const partitions = await this.#system.status(node);
    // A system reports first the partition that matters most to clients.
    const status = partitions?.[0];
    if (status === undefined) return;
    const atMs = this.#now();
    this.#responding.add(node.name);
    if (partitions!.length > 1) this.#partition = status.partition;
    for (const { partition, term, leader } of partitions ?? []) {
      if (leader === undefined || term <= (this.#terms.get(partition) ?? 0)) continue;
      this.#terms.set(partition, term);
      this.allElections.push({ atMs, partition, term, leader });
    }
    const { term, leader } = status;
    const last = this.#last.get(node.name);
    // A node is not silent while the observer waits for another node instead of asking it.
    const hasGap = last === undefined || atMs - (wasResponding ? askedMs : last.toMs) >= SILENCE_MS;
    // Without a gap, the previous span lasts until a change is observed.
    if (!hasGap) last.toMs = atMs;
    if (hasGap || last.term !== term || last.leader !== leader) {
      const span = {
        node: node.name,
        term,
        ...(leader === undefined ? {} : { leader }),
        fromMs: atMs,
        toMs: atMs,
      };
      this.#last.set(node.name, span);
      this.spans.push(span);
    }
    if (leader !== undefined && term > this.#highestTerm) {
      this.#highestTerm = term;
      this.#leader = this.#system.nodes.find(({ name }) => name === leader);
      this.elections.push({ atMs, term, leader });
    }
  }
}
