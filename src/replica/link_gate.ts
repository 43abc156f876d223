// Backpressure from the peer links into a leader's replication (invariant: links-carry-what-fits).
// Entries that a link has no room for stay in the log. A group with little in flight never waits.
//
// Clients wait for uncommitted entries, so those take their turns by age. Committed entries go to
// the back after each turn, so the groups that a distant replica catches up on share its link.

import type { BulkSender } from "../base/bulk_sender.ts";
import type { LogIndex, ReplicaId } from "../base/ids.ts";
import { PEER_BULK_WINDOW_BYTES_MIN, PEER_LIGHT_BYTES } from "../base/limits.ts";
import type { AppendGate, GatedFollower, RawNode } from "../raft/mod.ts";
import type { ReplicaOptions } from "./options.ts";

type Options = Pick<ReplicaOptions<unknown>, "clock" | "links">;

interface GatedReplica {
  core(): Pick<RawNode, "committed" | "lastIndex">;
  /** Sends the follower the entries that have waited. */
  resumeAppends(to: ReplicaId): void;
}

/** The time by which the log had reached an index. */
interface Mark {
  readonly index: LogIndex;
  readonly atMs: number;
}

export class LinkGate implements AppendGate {
  readonly #options: Options;
  readonly #replica: GatedReplica;
  /** The followers that wait for their links. */
  readonly #waiting = new Map<ReplicaId, BulkSender>();
  /** The follower whose turn it is. */
  #resumed: { readonly id: ReplicaId; readonly sender: BulkSender } | undefined;
  /** The ages of the uncommitted entries, recorded only while a follower waits. */
  #marks: Mark[] = [];

  constructor(options: Options, replica: GatedReplica) {
    this.#options = options;
    this.#replica = replica;
  }

  findSizeBytesMax(to: ReplicaId): number {
    return this.#options.links.findSliceBytes(to);
  }

  admit(follower: GatedFollower, lastIndex: LogIndex, sizeBytes: number): boolean {
    const { id, inflights } = follower;
    if (inflights.bytes + sizeBytes <= PEER_LIGHT_BYTES) return true;
    if (this.#waiting.has(id)) return false;
    const isSmall = inflights.bytes + sizeBytes <= PEER_BULK_WINDOW_BYTES_MIN;
    const sender = this.#resumed?.id === id ? this.#resumed.sender : {
      waitingSinceMs: this.#findWaitingSinceMs(follower),
      isQuiet: isSmall && lastIndex === this.#replica.core().lastIndex,
      resume: () => this.#resume(id, sender),
    };
    this.#resumed = undefined;
    if (this.#options.links.admitBulk(id, sender, sizeBytes)) return true;
    this.#waiting.set(id, sender);
    return false;
  }

  /** Records the age of the newest entries. Call this after the proposals of a turn. */
  noteProposed(nowMs: number): void {
    if (this.#waiting.size === 0 && this.#marks.length === 0) return;
    const { committed, lastIndex } = this.#replica.core();
    const marks = this.#marks;
    while (marks.length > 0 && marks[0].index <= committed) marks.shift();
    if (this.#waiting.size === 0) this.#marks = [];
    else if (lastIndex > (marks.at(-1)?.index ?? committed)) {
      marks.push({ index: lastIndex, atMs: nowMs });
    }
  }

  #findWaitingSinceMs({ next, isLearner }: GatedFollower): number {
    const isAwaited = !isLearner && next > this.#replica.core().committed;
    const mark = isAwaited ? this.#marks.find(({ index }) => index >= next) : undefined;
    return mark?.atMs ?? this.#options.clock.monotonicMs();
  }

  #resume(id: ReplicaId, sender: BulkSender): void {
    this.#waiting.delete(id);
    this.#resumed = { id, sender };
    this.#replica.resumeAppends(id);
    this.#resumed = undefined;
  }
}
