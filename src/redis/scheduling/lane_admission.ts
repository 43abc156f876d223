// The rule for contention across partitions: work that conflicts runs in one lane (`lane.ts`), at
// the leader of the first partition that has a quorum. A pipeline travels there whole.
//
// 1. A conflict marks the keys of its batch, on its own node.
// 2. A pipeline that writes a marked key goes to the lane. Its connection's other writes follow for
//    a moment, so that the lane's linger finds every connection in every commit.
// 3. The node runs the lane itself until that conflicts too, because all writers may be its own. A
//    node far from all leaders skips this step.
// 4. The marks are renewed while the lane sees different writers of the same keys. A *guest*, which
//    has a cheaper path than the lane, renews nothing.
//
// A commit that loses a participant leaves all its keys locked. As in a pool of transactions, only
// work with the same *risks* therefore shares a lane (invariant: lane-isolation). A healthy cluster
// has no risks. Work inherits the risks of its keys' last writers, because their failure would
// block it anyway, and separate lanes would conflict.

import type { NodeId, PartitionId } from "../../base/ids.ts";
import { REDIS_CONTENDED_MS } from "../../base/limits.ts";
import { Slowdown } from "../../base/slowdown.ts";
import type { Key } from "../../store/types.ts";
import type { Attempt, SpeculativeCommand } from "../speculation/speculative_command.ts";
import { Lane } from "./lane.ts";
import {
  type Contention,
  listDeclared,
  listWritten,
  type Queue,
  type QueuedCommand,
  type QueueDeps,
} from "./queued_command.ts";
import { RecentKeys } from "./recent_keys.ts";

/** Duration of an attempt beyond which contention is remembered, and a lane waits, for longer. */
const QUICK_ATTEMPT_MS = 40;
/** Duration of a connection's mark, as a part of that of a key. */
const CONNECTION_MARK_SHARE = 1 / 4;

/** The risk of the work that waits for a reservation. Every other risk is a node. */
const RESERVATION = "a reservation";

export class LaneAdmission implements Contention {
  /** The pace of recent attempts that reached their commit. */
  readonly slowdown: Slowdown = new Slowdown(QUICK_ATTEMPT_MS);
  readonly #deps: QueueDeps;
  readonly #markedKeys: RecentKeys<true>;
  /** For each marked connection, the end of its mark. */
  readonly #markedOwners = new WeakMap<object, number>();
  /** Time until which the writers of other nodes are known to use the marked keys. */
  #travelsUntilMs = -Infinity;
  /** For each key, the last client of this node, or the other node, that has written it in a lane. */
  readonly #lastWriters: RecentKeys<number | NodeId>;
  readonly #inheritedRisks: RecentKeys<readonly string[]>;
  /** The lanes, by their risks. */
  readonly #lanes = new Map<string, Lane>();
  /** Number of the commands that have been set aside for a reservation, and have not ended. */
  #setAsideCount = 0;
  /** Partitions that may have made a lane fail, with whether a probe is in flight. */
  readonly #suspects = new Map<PartitionId, boolean>();

  constructor(deps: QueueDeps) {
    this.#deps = deps;
    this.#markedKeys = new RecentKeys(deps.clock);
    this.#lastWriters = new RecentKeys(deps.clock);
    this.#inheritedRisks = new RecentKeys(deps.clock);
  }

  get #rememberedMs(): number {
    return REDIS_CONTENDED_MS * this.slowdown.factor;
  }

  recordPace(durationMs: number): void {
    this.slowdown.record(durationMs);
  }

  isIdle(): boolean {
    const hasNoWriters = this.#lastWriters.prune();
    return this.#markedKeys.prune() && hasNoWriters;
  }

  isContended(
    { keys, owner, onlyReads }: Pick<QueuedCommand, "keys" | "owner" | "onlyReads">,
  ): boolean {
    if (onlyReads || keys.length === 0) return false;
    return this.#markedKeys.hasAny(keys) ||
      (this.#markedOwners.get(owner) ?? -Infinity) > this.#deps.clock.monotonicMs();
  }

  noteConflict(group: readonly QueuedCommand[], _changed: readonly Key[], isShared: boolean): void {
    if (isShared) this.startOffloading(group);
    else this.#mark(group);
  }

  startOffloading(commands: readonly QueuedCommand[]): void {
    this.#travelsUntilMs = this.#deps.clock.monotonicMs() + this.#rememberedMs;
    this.#mark(commands);
  }

  #mark(commands: readonly QueuedCommand[]): void {
    const members = commands.filter(({ isGuest }) => !isGuest);
    this.#markedKeys.set(listDeclared(members), true, this.#rememberedMs);
    for (const owner of new Set(members.map(({ owner }) => owner))) this.#markOwner(owner);
  }

  #markOwner(owner: object): void {
    const forMs = CONNECTION_MARK_SHARE * this.#rememberedMs;
    this.#markedOwners.set(owner, this.#deps.clock.monotonicMs() + forMs);
  }

  stopOffloading({ keys, owner }: QueuedCommand): void {
    this.#markedKeys.delete(keys);
    this.#markedOwners.delete(owner);
  }

  /**
   * Directs the commands that another node has sent for the lane there. Returns whether other
   * nodes write their keys.
   */
  receive(sender: NodeId, client: object, commands: readonly SpeculativeCommand[]): boolean {
    const keys = listWritten(commands);
    const isContended = this.#noteWriter(sender, keys);
    this.#markOwner(client);
    if (isContended) this.#markedKeys.set(keys, true, this.#rememberedMs);
    return isContended;
  }

  /** Records the keys' writer, and returns whether one of the keys has just had another. */
  #noteWriter(id: number | NodeId, keys: readonly Key[]): boolean {
    this.#lastWriters.prune();
    const isShared = keys.some((key) => (this.#lastWriters.get(key) ?? id) !== id);
    this.#lastWriters.set(keys, id, this.#rememberedMs);
    return isShared;
  }

  findHome({ keys }: QueuedCommand): PartitionId | undefined {
    const { clock, keyspace } = this.#deps;
    // In a lane far from the leaders, a command would wait for the round trips of the batch ahead.
    const travels = clock.monotonicMs() < this.#travelsUntilMs ||
      keyspace.listPartitions().every((partition) => keyspace.isDistant(partition));
    if (!travels || !this.#areAvailable(keys)) return undefined;
    const risks = keyspace.listRisks();
    return keyspace.listPartitions().find((partition) => risks.get(partition) !== "no-quorum");
  }

  admits(commands: readonly QueuedCommand[]): boolean {
    const keys = listDeclared(commands);
    // A reader would otherwise wait for the lane's locks, and then find its keys changed.
    const belongs = this.#markedKeys.hasAny(keys) || commands.some((one) => this.isContended(one));
    return belongs && this.#areAvailable(keys);
  }

  /** Returns whether the keys' partitions seem able to commit. It probes a suspect again. */
  #areAvailable(keys: readonly Key[]): boolean {
    const risks = this.#deps.keyspace.listRisks();
    if (risks.size === 0 && this.#suspects.size === 0) return true;
    const partitions = this.#listPartitions(keys);
    const suspects = partitions.filter((partition) => this.#suspects.has(partition));
    for (const partition of suspects) this.#probe(partition);
    return suspects.length === 0 && partitions.every((one) => risks.get(one) !== "no-quorum");
  }

  #listPartitions(keys: readonly Key[]): PartitionId[] {
    return [...new Set(keys.map((key) => this.#deps.keyspace.homeOf(key)))];
  }

  enter(commands: readonly QueuedCommand[]): Queue {
    const client = commands[0].forwardable?.call.client;
    if (client?.isForwarded === false && this.#noteWriter(client.id, listWritten(commands))) {
      this.#mark(commands);
    }
    return this.#findLane(commands, this.#listRisks(commands));
  }

  setAside(commands: readonly QueuedCommand[]): Queue {
    const lane = this.#findLane(commands, this.#listRisks(commands).add(RESERVATION));
    return {
      add: (command) => {
        this.#setAsideCount++;
        const done = (attempt: Attempt) => {
          this.#setAsideCount--;
          command.done(attempt);
        };
        lane.add({ ...command, done });
      },
    };
  }

  /** Returns the risks of the commands' partitions, and the inherited risks that still exist. */
  #listRisks(commands: readonly QueuedCommand[]): Set<string> {
    const byPartition = this.#deps.keyspace.listRisks();
    const listNodes = (partition: PartitionId) => {
      const risk = byPartition.get(partition) ?? [];
      return risk === "no-quorum" ? [] : risk;
    };
    const existing = new Set<string>(byPartition.keys().flatMap(listNodes));
    if (this.#setAsideCount > 0) existing.add(RESERVATION);
    this.#inheritedRisks.prune();
    if (existing.size === 0) return existing;
    const keys = listDeclared(commands);
    const inherited = keys.flatMap((key) => this.#inheritedRisks.get(key) ?? []);
    const own = this.#listPartitions(keys).flatMap(listNodes);
    return existing.intersection(new Set([...own, ...inherited]));
  }

  /** Returns the lane for these risks, and passes them on to the keys' next users. */
  #findLane(commands: readonly QueuedCommand[], risks: ReadonlySet<string>): Lane {
    const sorted = [...risks].sort();
    if (risks.size > 0) this.#inheritedRisks.set(listWritten(commands), sorted, this.#rememberedMs);
    const name = sorted.join();
    let lane = this.#lanes.get(name);
    if (lane === undefined || lane.isClosed()) {
      for (const [other, { isBusy }] of this.#lanes) if (!isBusy) this.#lanes.delete(other);
      this.#lanes.set(name, lane = new Lane(this.#deps, this, risks.has(RESERVATION)));
    }
    return lane;
  }

  /** Keeps the commands' partitions out of all lanes, until each has responded to a probe. */
  noteClosed(commands: readonly QueuedCommand[]): void {
    for (const command of commands) this.stopOffloading(command);
    for (const partition of this.#listPartitions(listDeclared(commands))) this.#probe(partition);
  }

  #probe(partition: PartitionId): void {
    if (this.#suspects.get(partition)) return;
    this.#suspects.set(partition, true);
    this.#deps.keyspace.confirm(partition).then(({ ok }) =>
      ok ? this.#suspects.delete(partition) : this.#suspects.set(partition, false)
    );
  }
}
