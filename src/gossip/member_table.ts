// SWIM membership table and dissemination queue (SWIM §4.1, §4.2). It merges updates by incarnation
// and status, and selects the updates to piggyback on each message.

import type { NodeId } from "../base/ids.ts";
import { GOSSIP_MEMBERS_MAX, GOSSIP_UPDATES_PER_MESSAGE_MAX } from "../base/limits.ts";
import {
  type MemberUpdate,
  NO_LOAD,
  RETRANSMIT_MULTIPLIER,
  type Status,
  STATUSES,
  type Update,
} from "./types.ts";

/** Returns true if update `a` overrides update `b` for the same node. */
function overrides(a: Pick<Update, "incarnation" | "status">, b: typeof a): boolean {
  if (a.incarnation !== b.incarnation) return a.incarnation > b.incarnation;
  return STATUSES.indexOf(a.status) > STATUSES.indexOf(b.status);
}

function isFresher(a: Update, b: Update): boolean {
  if (a.incarnation !== b.incarnation) return a.incarnation > b.incarnation;
  return a.version > b.version;
}

/** Returns whether a member is dead, or nobody has heard from it. */
export function isSilent({ status, incarnation }: Update): boolean {
  return status === "dead" || incarnation === 0;
}

export class MemberTable {
  readonly #members = new Map<NodeId, MemberUpdate>();
  /**
   * Number of times that each node's current state has been sent. An entry is removed when it
   * reaches the retransmit limit.
   */
  readonly #sendCounts = new Map<NodeId, number>();
  /** Nodes not yet included in the current round-robin pass of `#addFiller`. */
  #filler: NodeId[] = [];

  /** Sets the monitored nodes and forgets all others. New nodes start as alive. */
  setMembers(nodeIds: readonly NodeId[], nowMs: number): void {
    const members = new Set(nodeIds.slice(0, GOSSIP_MEMBERS_MAX));
    for (const nodeId of this.#members.keys()) {
      if (members.has(nodeId)) continue;
      this.#members.delete(nodeId);
      this.#sendCounts.delete(nodeId);
    }
    for (const nodeId of members) {
      if (this.#members.has(nodeId)) continue;
      this.#members.set(nodeId, {
        nodeId,
        status: "alive",
        by: nodeId,
        incarnation: 0,
        version: 0,
        epoch: 0 as Update["epoch"],
        load: NO_LOAD,
        sinceMs: nowMs,
      });
    }
  }

  get size(): number {
    return this.#members.size;
  }

  /** Number of members that are not silent. Only they spread updates. */
  get heardCount(): number {
    let count = 0;
    for (const member of this.#members.values()) if (!isSilent(member)) count++;
    return count;
  }

  get(nodeId: NodeId): MemberUpdate | undefined {
    return this.#members.get(nodeId);
  }

  all(): IterableIterator<MemberUpdate> {
    return this.#members.values();
  }

  /**
   * Merges an update if it is newer. Returns the previous status if the status changed. Updates
   * about unknown nodes are ignored, because the cluster map defines the membership.
   */
  merge(updates: Update, nowMs: number): Status | undefined {
    const known = this.#members.get(updates.nodeId);
    if (known === undefined) return undefined;
    const newer = overrides(updates, known);
    const fresher = isFresher(updates, known);
    if (!newer && !fresher) return undefined;
    const { status, by, incarnation } = newer ? updates : known;
    const stats = fresher ? updates : known;
    const changed = status !== known.status;
    const turned = (status === "alive") !== (known.status === "alive");
    this.#members.set(updates.nodeId, {
      nodeId: updates.nodeId,
      status,
      by,
      incarnation,
      version: stats.version,
      epoch: stats.epoch,
      load: stats.load,
      sinceMs: turned ? nowMs : known.sinceMs,
    });
    this.#sendCounts.set(updates.nodeId, 0);
    return changed ? known.status : undefined;
  }

  /** Requeues a suspicion for dissemination, attributed to the confirming member `by`. */
  requeue(nodeId: NodeId, by: NodeId): void {
    const known = this.#members.get(nodeId);
    if (known === undefined) return;
    this.#members.set(nodeId, { ...known, by });
    this.#sendCounts.set(nodeId, 0);
  }

  /** Selects the updates to piggyback: the least-sent updates first, then one older record. */
  pick(): Update[] {
    const limit = RETRANSMIT_MULTIPLIER * Math.ceil(Math.log2(this.heardCount + 1));
    // One slot is reserved for the recipient's own status.
    const pickedMax = GOSSIP_UPDATES_PER_MESSAGE_MAX - 1;
    // Reach: GOSSIP_UPDATES_PER_MESSAGE_MAX
    const fresh = [...this.#sendCounts].sort((a, b) => a[1] - b[1]).slice(0, pickedMax);
    const picked: Update[] = [];
    for (const [nodeId, times] of fresh) {
      picked.push(this.#members.get(nodeId)!);
      if (times + 1 >= limit) this.#sendCounts.delete(nodeId);
      else this.#sendCounts.set(nodeId, times + 1);
    }
    if (picked.length < pickedMax) this.#addFiller(picked);
    return picked;
  }

  /**
   * Adds one record in round-robin order. This anti-entropy step eventually reaches nodes that the
   * bounded retransmissions missed.
   */
  #addFiller(picked: Update[]): void {
    for (let tries = 0; tries < this.size; tries++) {
      if (this.#filler.length === 0) this.#filler = [...this.#members.keys()];
      const member = this.#members.get(this.#filler.pop()!);
      if (member === undefined || picked.includes(member)) continue;
      picked.push(member);
      return;
    }
  }
}
