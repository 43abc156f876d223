// Model of a cluster that executes placement plans. Groups have Raft configurations, leaders may
// see stale maps, and learners catch up on demand. Safety invariants are checked after every step.

import { assert, assertEquals } from "@std/assert";
import {
  ALL_HEALTHY,
  applyCommand,
  type ClusterMap,
  type ClusterStatus,
  type ConfigurationChange,
  type GroupConfiguration,
  type GroupStatus,
  type MetaCommand,
  nextStep,
  type PartitionEntry,
  type ReconcileStep,
  replicaAction,
} from "../../src/partition/mod.ts";
import { validateMap } from "../../src/partition/map_codec.ts";

/** Draws an integer in [0, bound). */
export type Draw = (bound: number) => number;

/** Returns a seeded xorshift generator. */
export function drawFrom(seed: number): Draw {
  let state = (seed ^ 0x9e3779b9) | 1;
  return (bound) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) % bound;
  };
}

/**
 * Applies changes as etcd-raft does: one change is simple, and several use joint consensus with
 * automatic leaving.
 */
export function applyChanges(
  conf: GroupConfiguration,
  changes: readonly ConfigurationChange[],
  epoch: number,
): GroupConfiguration {
  const joint = changes.length > 1;
  const voters = new Set(conf.voters);
  const learners = new Set(conf.learners);
  const learnersNext = new Set<number>();
  const outgoing = joint ? conf.voters : [];
  for (const { type, replicaId } of changes) {
    if (type === "addVoter") {
      learners.delete(replicaId);
      voters.add(replicaId);
    } else if (type === "remove") {
      learners.delete(replicaId);
      voters.delete(replicaId);
    } else {
      voters.delete(replicaId);
      if (outgoing.includes(replicaId)) learnersNext.add(replicaId);
      else learners.add(replicaId);
    }
  }
  assert(voters.size > 0, "a change must not remove all voters");
  const changed = [...voters].filter((id) => !conf.voters.includes(id)).length +
    conf.voters.filter((id) => !voters.has(id)).length;
  assert(joint || changed <= 1, "more than one voter changes without joint consensus");
  return {
    voters: [...voters],
    votersOutgoing: outgoing,
    learners: [...learners],
    learnersNext: [...learnersNext],
    autoLeave: joint,
    confIndex: conf.confIndex + 1,
    confEpoch: epoch,
  };
}

/** Leaves a joint configuration without changing its epoch. */
export function leaveJoint(conf: GroupConfiguration): GroupConfiguration {
  return {
    ...conf,
    votersOutgoing: [],
    learners: [...conf.learners, ...conf.learnersNext],
    learnersNext: [],
    autoLeave: false,
    confIndex: conf.confIndex + 1,
  };
}

interface Group {
  conf: GroupConfiguration;
  leader: number;
  readonly lagging: Set<number>;
}

export class SimulatedCluster {
  map: ClusterMap;
  /** Nodes that have failed permanently and are reported as dead. */
  readonly dead = new Set<string>();
  readonly damaged = new Map<number, Set<number>>();
  /** Replicas added to data partitions so far, with their nodes. */
  readonly added: { partition: number; nodeId: string }[] = [];
  #maps: ClusterMap[];
  readonly #groups: Group[];
  /** Node of every replica ever allocated, keyed by "partition/replicaId". */
  readonly #identities = new Map<string, string>();
  #epoch: number;

  constructor(map: ClusterMap) {
    this.map = map;
    this.#maps = [map];
    this.#epoch = map.epoch;
    this.#groups = map.partitions.map((entry) => ({
      conf: {
        voters: entry.replicas.map((ref) => ref.replicaId),
        votersOutgoing: [],
        learners: entry.learners.map((ref) => ref.replicaId),
        learnersNext: [],
        autoLeave: false,
        confIndex: 1,
        confEpoch: map.epoch,
      },
      leader: entry.replicas[0].replicaId,
      lagging: new Set<number>(),
    }));
    this.#check();
  }

  get status(): ClusterStatus {
    return { ...ALL_HEALTHY, down: this.dead, dead: this.dead, damaged: this.damaged };
  }

  configuration(partition: number): GroupConfiguration {
    return this.#groups[partition].conf;
  }

  /**
   * Applies a meta command and asserts that the map stays consistent. Returns false if it is
   * rejected.
   */
  apply(command: MetaCommand): boolean {
    const before = this.map;
    const outcome = applyCommand(before, ++this.#epoch, command);
    if (outcome.kind !== "map") return outcome.kind === "unchanged";
    this.map = outcome.map;
    assertEquals(validateMap(this.map), undefined);
    this.#maps.push(this.map);
    if (command.kind === "beginMove" && command.partition > 0) {
      const adding = this.map.partitions[command.partition].move!.adding;
      for (const ref of adding) {
        this.added.push({ partition: command.partition, nodeId: ref.nodeId });
      }
    }
    this.#check();
    return true;
  }

  /** Returns true if both halves of the group's configuration have a live majority. */
  hasQuorum(partition: number, alsoDead?: string): boolean {
    const { voters, votersOutgoing } = this.#groups[partition].conf;
    return [voters, votersOutgoing].every((half) =>
      half.length === 0 ||
      2 * half.filter((id) => this.#votes(partition, id, alsoDead)).length > half.length
    );
  }

  /**
   * Returns true unless the partition has a move whose target voters lack a live majority. Such a
   * move blocks after promotion until the lost nodes return. See `docs/internals/membership.md`.
   */
  canEndMove(partition: number, alsoDead?: string): boolean {
    const { replicas, move } = this.map.partitions[partition];
    if (move === undefined) return true;
    const leaving = new Set([...move.removing, ...move.demoting].map(({ replicaId }) => replicaId));
    const after = [...replicas, ...move.adding].filter(({ replicaId }) => !leaving.has(replicaId));
    const live = after.filter(({ replicaId }) => this.#votes(partition, replicaId, alsoDead));
    return 2 * live.length > after.length;
  }

  /** Elects a random live incoming voter. Returns false if the group has no quorum. */
  elect(partition: number, draw: Draw): boolean {
    const group = this.#groups[partition];
    const live = group.conf.voters.filter((id) => this.#votes(partition, id));
    if (!this.hasQuorum(partition) || live.length === 0) return false;
    group.leader = live[draw(live.length)];
    return true;
  }

  /**
   * Runs one reconciler step on a group's leader, using the map from `age` versions ago, and
   * returns the kind of step. Learners lag until `catchUp` is called.
   */
  stepGroup(partition: number, draw: Draw, age = 0): ReconcileStep["kind"] | null {
    const group = this.#groups[partition];
    if (!this.hasQuorum(partition)) return "wait";
    if (!group.conf.voters.includes(group.leader) || !this.#votes(partition, group.leader)) {
      this.elect(partition, draw);
    }
    if (group.conf.votersOutgoing.length > 0 && group.conf.autoLeave && draw(2) === 0) {
      group.conf = leaveJoint(group.conf);
      this.#check();
      return "leaveJoint";
    }
    const map = this.#maps[Math.max(0, this.#maps.length - 1 - age)];
    const step = nextStep(map.partitions[partition], map.epoch, this.#statusOf(partition));
    if (step === null) return null;
    switch (step.kind) {
      case "change": {
        for (const { type, replicaId } of step.changes) {
          if (type === "addLearner" && !group.conf.voters.includes(replicaId)) {
            group.lagging.add(replicaId);
          }
        }
        group.conf = applyChanges(group.conf, step.changes, step.epoch);
        this.#check();
        break;
      }
      case "transfer":
        assert(group.conf.voters.includes(step.to), "the transfer target must be a voter");
        group.leader = step.to;
        break;
      case "record":
        this.apply(step.command);
        break;
      case "leaveJoint":
        group.conf = leaveJoint(group.conf);
        this.#check();
        break;
      case "wait":
        break;
    }
    return step.kind;
  }

  catchUp(partition: number): void {
    const group = this.#groups[partition];
    for (const id of [...group.lagging]) {
      if (this.#alive(partition, id)) group.lagging.delete(id);
    }
  }

  /** Returns the number of data partition replicas on each member. */
  loads(): Map<string, number> {
    const loads = new Map(this.map.members.map((member) => [member.nodeId, 0]));
    for (const entry of this.map.partitions.slice(1)) {
      for (const ref of entry.replicas) loads.set(ref.nodeId, (loads.get(ref.nodeId) ?? 0) + 1);
    }
    return loads;
  }

  #statusOf(partition: number): GroupStatus {
    const group = this.#groups[partition];
    const { conf } = group;
    const ids = [...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext];
    return {
      self: group.leader,
      configuration: conf,
      busy: false,
      commitIndex: 1_000_000,
      committedBefore: undefined,
      progress: new Map(ids.map((id) => [id, {
        matchIndex: group.lagging.has(id) || this.damaged.get(partition)?.has(id) ? 0 : 1_000_000,
        // A damaged replica ignores Raft messages, so it appears inactive.
        recentActive: this.#votes(partition, id),
        isDisconnected: !this.#alive(partition, id),
      }])),
    };
  }

  #alive(partition: number, replicaId: number, alsoDead?: string): boolean {
    const nodeId = this.#identities.get(`${partition}/${replicaId}`);
    return nodeId !== undefined && !this.dead.has(nodeId) && nodeId !== alsoDead;
  }

  #votes(partition: number, replicaId: number, alsoDead?: string): boolean {
    return this.#alive(partition, replicaId, alsoDead) &&
      !this.damaged.get(partition)?.has(replicaId);
  }

  /** Asserts that no configured replica is deletable and that no replica ID is reused. */
  #check(): void {
    for (const entry of this.map.partitions) {
      this.#checkIdentities(entry);
      const { conf } = this.#groups[entry.partition];
      const configured = [
        ...conf.voters,
        ...conf.votersOutgoing,
        ...conf.learners,
        ...conf.learnersNext,
      ];
      for (const replicaId of configured) {
        const outcome = replicaAction(this.map, entry.partition, replicaId);
        assertEquals(outcome, "keep", `partition ${entry.partition} replica ${replicaId}`);
      }
    }
  }

  #checkIdentities(entry: PartitionEntry): void {
    const named = [
      ...entry.replicas,
      ...entry.learners,
      ...entry.move?.adding ?? [],
      ...entry.dropping,
      ...entry.retired,
    ];
    for (const { replicaId, nodeId } of named) {
      const key = `${entry.partition}/${replicaId}`;
      const known = this.#identities.get(key);
      assert(known === undefined || known === nodeId, `replica ${key} was assigned to two nodes`);
      this.#identities.set(key, nodeId);
    }
  }
}
