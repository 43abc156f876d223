// Runs a schedule of the theme `no-operator`:
// 1. Boot a cluster, and keep writing to it.
// 2. Take each step, and require that the cluster heals and accepts writes.
// 3. Require that only members that stood in another's way were removed, that dead members do not
//    hold back the feature level, and that every acknowledged write can be read.

import { META_PARTITION } from "../../../../src/base/ids.ts";
import { NEWEST_LEVEL } from "../../../../src/base/levels.ts";
import { MEMBERS_MAX } from "../../../../src/base/limits.ts";
import { listVotingNodes, type Member } from "../../../../src/partition/mod.ts";
import { executeGuarded } from "../../guard.ts";
import { findNewestMap, listMargins, requireHealing } from "../../checks/healing.ts";
import { Violation } from "../../checks/invariants.ts";
import type { RunResult } from "../../run.ts";
import type { SimSchedule } from "../../schedule.ts";
import type { SimNode } from "../../world/sim_node.ts";
import { findAddress, Fleet } from "./fleet.ts";
import type { Inheritance, Loss, Step } from "./theme.ts";

const RESTART_MS = 300;
/** Time without a move after which none is pending. It exceeds the pause between two moves. */
const CALM_MS = 2500;

export function runFleet(schedule: SimSchedule, record: boolean): Promise<RunResult> {
  const fleet = new Fleet(schedule, record);
  return playFleet(schedule, fleet, new Play(fleet, schedule.options));
}

/** Executes a play on the schedule's fleet, and returns the result. */
export async function playFleet(
  schedule: SimSchedule,
  fleet: Fleet,
  play: Parameters<typeof executeGuarded>[0],
): Promise<RunResult> {
  const failure = await executeGuarded(play);
  return {
    seed: schedule.seed,
    traceHash: fleet.trace.hash,
    simulatedMs: fleet.scheduler.nowMs,
    events: fleet.scheduler.eventCount,
    operations: fleet.written.length,
    unknown: 0,
    elections: fleet.invariants.elections,
    undecided: false,
    failure,
    lines: fleet.trace.lines,
    recorder: undefined,
    calls: [],
  };
}

class Play {
  readonly #fleet: Fleet;
  readonly #options: SimSchedule["options"];
  /** The member that each machine was when the cluster last healed. */
  readonly #members = new Map<SimNode, Member>();
  #memberCount = 0;

  constructor(fleet: Fleet, options: SimSchedule["options"]) {
    this.#fleet = fleet;
    this.#options = options;
  }

  fail(invariant: string, message: string): void {
    this.#fleet.fail(invariant, message);
  }

  async execute(): Promise<void> {
    this.#fleet.boot();
    await this.#heal();
    for (const step of this.#options.fleet!.steps) {
      await this.#take(step);
      await this.#heal();
    }
    await this.#heal(() => this.#findHeldBackLevel());
    await this.#fleet.checkWrites();
    await this.#fleet.checks.conclude();
  }

  #take(step: Step): Promise<void> | void {
    switch (step.kind) {
      case "lose":
        return this.#lose(step);
      case "add":
        return this.#fleet.launch(step.place);
      case "return":
        return this.#bringBack(step);
      case "change-meta-leader":
        return this.#changeMetaLeader();
    }
  }

  /** Waits until all machines are ready members, the cluster has healed and a write has succeeded. */
  async #heal(findOther?: () => string | undefined): Promise<void> {
    const { scheduler, running, written } = this.#fleet;
    const writtenCount = written.length;
    await requireHealing(
      scheduler,
      running,
      this.#options.deadAfterMs,
      () =>
        this.#findOutsider() ?? findOther?.() ??
          (written.length > writtenCount ? undefined : "no write succeeds"),
    );
    const { members } = findNewestMap(running);
    for (const node of running) {
      this.#members.set(node, members.find(({ name }) => name === node.config.name)!);
    }
    const isFull = Math.max(this.#memberCount, members.length) === MEMBERS_MAX;
    this.#memberCount = members.length;
    for (const [node, { nodeId, name, peer }] of this.#members) {
      if (members.some((member) => member.nodeId === nodeId)) continue;
      this.#members.delete(node);
      if (isFull || members.some((member) => member.name === name || member.peer === peer)) {
        continue;
      }
      throw new Violation(
        "a member is removed only for another",
        `${name} on ${node.name} is gone`,
      );
    }
  }

  #findOutsider(): string | undefined {
    const { running } = this.#fleet;
    const unready = running.find(({ process }) => !process?.running?.node.api.ready().ready);
    if (unready !== undefined) return `${unready.name} is not ready`;
    const map = findNewestMap(running);
    const outsider = running.find(({ process, config }) => {
      const { nodeId, topology } = process!.running!.node;
      const member = map.members.find((member) => member.nodeId === nodeId);
      return member?.state !== "active" || member.peer !== config.peer ||
        topology.epoch < map.epoch;
    });
    return outsider && `${outsider.name} is not an active member with the current map`;
  }

  #findHeldBackLevel(): string | undefined {
    const { running } = this.#fleet;
    const map = findNewestMap(running);
    const upgraded = running.filter(({ config }) => config.protocol === undefined)
      .map(({ process }) => process!.running!.node.nodeId);
    const isDue = upgraded.length === running.length &&
      listVotingNodes(map).isSubsetOf(new Set(upgraded));
    return isDue && map.level < NEWEST_LEVEL ? `the level stays at ${map.level}` : undefined;
  }

  #findMetaLeader(): SimNode {
    const { running } = this.#fleet;
    return running.find(({ process }) => process?.running?.node.hosting.meta()?.replica.isLeader) ??
      running[0];
  }

  /** Returns a lost machine's name or address if it is free, or undefined for a new one. */
  #inherit(how: Inheritance, predecessor: SimNode, read: (node: SimNode) => string) {
    const { random, running, stopped } = this.#fleet;
    if (how === "new") return undefined;
    const text = read(how === "earlier" && stopped.length > 0 ? random.pick(stopped) : predecessor);
    return running.some((node) => read(node) === text) ? undefined : text;
  }

  async #lose({ losses, restartAt }: Step & { kind: "lose" }): Promise<void> {
    const fleet = this.#fleet;
    const { scheduler, running } = fleet;
    const { deadAfterMs } = this.#options;
    let [remaining, endMs] = [running.length, 0];
    const later = (share: number, action: () => void) => {
      scheduler.schedule(share * deadAfterMs, action);
      endMs = Math.max(endMs, share * deadAfterMs + RESTART_MS);
    };
    for (const loss of losses.slice(0, Math.min(...listMargins(running)))) {
      const { successor } = loss;
      if (successor === undefined && --remaining < 3) continue;
      const victim = this.#findVictim(loss);
      fleet.lose(victim, loss.isSilent);
      if (successor === undefined) continue;
      const { host, zone } = victim.config;
      later(
        successor.delay,
        () =>
          fleet.launch(successor.place ?? { ...host && { host }, ...zone && { zone } }, {
            name: this.#inherit(successor.name, victim, ({ config }) => config.name),
            address: this.#inherit(successor.address, victim, findAddress),
          }),
      );
    }
    if (restartAt !== undefined) {
      later(restartAt, () => {
        const leader = this.#findMetaLeader();
        leader.crash();
        scheduler.schedule(RESTART_MS, () => leader.start());
      });
    }
    await scheduler.runFor(endMs);
  }

  #findVictim({ victim }: Loss): SimNode {
    const { random, running } = this.#fleet;
    if (victim === "meta-leader") return this.#findMetaLeader();
    return victim === "oldest" ? running[0] : random.pick(running);
  }

  async #bringBack({ address: how, hasSeeds }: Step & { kind: "return" }): Promise<void> {
    const fleet = this.#fleet;
    if (fleet.stopped.length === 0) return;
    const node = fleet.random.pick(fleet.stopped);
    const before = findAddress(node);
    const address = this.#inherit(how, node, findAddress);
    const wasRemoved = !this.#members.has(node);
    // A start deletes the older snapshots that a crash has left behind.
    const files = [...node.files().keys()].filter((path) => path.startsWith("snapshots/")).sort();
    const newest = [...new Map(files.map((path) => [path.split("-")[0], path])).values()];
    // Nobody dials a removed member or a new address, so such a machine needs a way to the cluster.
    fleet.bringBack(node, address, hasSeeds || wasRemoved || address !== before);
    if (!wasRemoved) return;
    await this.#heal();
    const missing = newest.find((path) => !node.files().has(path));
    if (fleet.removed.has(node) && missing === undefined) return;
    throw new Violation("a removed member keeps its files", `${node.name} lacks ${missing}`);
  }

  async #changeMetaLeader(): Promise<void> {
    const { scheduler, running } = this.#fleet;
    const { deadAfterMs } = this.#options;
    // Each move takes a replica ID or changes the meta group's voters.
    const describeVoters = () =>
      JSON.stringify(
        findNewestMap(running).partitions.map((
          { replicas, nextReplicaId, move },
        ) => [replicas.map(({ replicaId }) => replicaId), nextReplicaId, move?.beganEpoch]),
      );
    let calm = { voters: "", sinceMs: 0 };
    await this.#heal(() => {
      const voters = describeVoters();
      if (voters !== calm.voters) calm = { voters, sinceMs: scheduler.nowMs };
      return scheduler.nowMs - calm.sinceMs > deadAfterMs + CALM_MS ? undefined : "moves never end";
    });
    const { replicas } = findNewestMap(running).partitions[META_PARTITION];
    const youngest = running.map((node) => this.#members.get(node)!.nodeId)
      .findLast((nodeId) => replicas.some((ref) => ref.nodeId === nodeId))!;
    const { incarnation, running: leader } = this.#findMetaLeader().process!;
    incarnation.run(() => leader!.node.api.transfers.transfer(META_PARTITION, youngest, 1000));
    await scheduler.runFor(deadAfterMs);
    if (describeVoters() === calm.voters) return;
    throw new Violation(
      "a new meta leader moves nothing",
      `${calm.voters}, then ${describeVoters()}`,
    );
  }
}
