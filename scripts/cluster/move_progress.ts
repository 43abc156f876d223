// Turns successive cluster views into the progress lines that `cluster:add` and `cluster:remove`
// print while replicas move, and decides when the moves have ended. It performs no I/O.

import type { ClusterView, MoveView } from "../../src/node/service.ts";
import { ClusterError } from "./options.ts";

/** Tracks replica moves, and reports the start, the cancellation and the end of each. */
export class MoveProgress {
  #known = new Map<string, { readonly move: MoveView; readonly line: string }>();
  #blocked = "";
  #names = new Map<string, string>();
  #done = 0;

  /** Number of observed moves that have finished. */
  get done(): number {
    return this.#done;
  }

  /** Returns the lines to print for a new poll. `views` has one entry per node that responded. */
  update(views: readonly ClusterView[]): string[] {
    const newest = newestView(views);
    if (newest === undefined) return [];
    for (const { nodeId, name } of newest.members) this.#names.set(nodeId, name);
    const lines: string[] = [];
    const moves = new Map(
      newest.moves.map((move) => [`${move.partition} ${move.beganEpoch}`, move]),
    );
    for (const [id, { move }] of this.#known) {
      if (moves.has(id)) continue;
      this.#known.delete(id);
      this.#done++;
      lines.push(`partition ${partitionName(move.partition)}: done`);
    }
    for (const [id, move] of moves) {
      const line = this.#lineOf(move);
      if (this.#known.get(id)?.line !== line) lines.push(line);
      this.#known.set(id, { move, line });
    }
    const plan = views.find((view) => view.plan !== undefined)?.plan;
    const blocked = plan?.blocked[0];
    const words = blocked && `partition ${blocked.partition} cannot move yet: ${blocked.reason}`;
    if (words !== undefined && words !== this.#blocked) lines.push(words);
    this.#blocked = words ?? "";
    return lines;
  }

  #name(nodeId: string): string {
    return this.#names.get(nodeId) ?? nodeId.slice(0, 8);
  }

  #lineOf(move: MoveView): string {
    const names = (ids: readonly string[]) => ids.map((id) => this.#name(id)).join(", ");
    const what = move.removing.length === 0
      ? `adding a replica on ${names(move.adding)}`
      : move.adding.length === 0
      ? `removing the replica on ${names(move.removing)}`
      : `${names(move.removing)} -> ${names(move.adding)}`;
    return `partition ${partitionName(move.partition)}: ${what}, ${
      move.cancelled ? "rolling back" : "copying"
    }`;
  }
}

function partitionName(partition: number): string {
  return partition === 0 ? "0 (map)" : String(partition);
}

/** Returns the view with the highest map epoch. */
export function newestView(views: readonly ClusterView[]): ClusterView | undefined {
  return views.reduce<ClusterView | undefined>(
    (newest, view) => newest === undefined || view.epoch > newest.epoch ? view : newest,
    undefined,
  );
}

/**
 * Returns whether no move is in progress or planned. Requires a view from the node that plans
 * moves.
 */
export function isSettled(views: readonly ClusterView[]): boolean {
  const plan = views.find((view) => view.plan !== undefined)?.plan;
  return plan?.waiting === 0 && newestView(views)?.moves.length === 0;
}

/**
 * Time without a move after which none is expected. It exceeds the 10 s for which the planner avoids
 * a member that was unreachable.
 */
const IDLE_MS_MAX = 30_000;

/**
 * Decides when the rebalancing for a new member has ended. An empty plan does not show that, because
 * the planner leaves out members that have not reported their room or were recently unreachable.
 */
export class ShareWait {
  readonly #name: string;
  #obstacle: string | undefined;
  #idleSinceMs: number | undefined;

  constructor(name: string) {
    this.#name = name;
  }

  /** Takes the views of a poll. Throws `ClusterError` if the moves stay impossible. */
  isOver(views: readonly ClusterView[], nowMs: number): boolean {
    const view = newestView(views);
    if (isSettled(views) && hasShare(view!, this.#name)) return true;
    const obstacle = findObstacle(views);
    const isMoving = views.some(({ plan, moves }) => plan && plan.waiting + moves.length > 0);
    if (isMoving || obstacle !== this.#obstacle) this.#idleSinceMs = nowMs;
    this.#obstacle = obstacle;
    if (nowMs - (this.#idleSinceMs ??= nowMs) < IDLE_MS_MAX) return false;
    // Zones can leave a member less than an equal share.
    if (obstacle === undefined) return true;
    throw new ClusterError(
      `gave up waiting for the moves to ${this.#name}: ${obstacle}. It stays a member, and gets ` +
        "its replicas when that is resolved",
    );
  }
}

/** Returns whether the member has an equal share of the replicas, rounded down. */
function hasShare({ members, routing, copies }: ClusterView, name: string): boolean {
  const voters = members.filter(({ state, role, dead }) => state === "active" && !role && !dead);
  const share = Math.floor(routing.length * Math.min(copies, voters.length) / voters.length);
  return voters.some((member) => member.name === name && member.replicas >= share);
}

function findObstacle(views: readonly ClusterView[]): string | undefined {
  const planner = views.find(({ plan }) => plan !== undefined);
  if (planner === undefined) return "the cluster has no leader that plans moves";
  const silent = planner.members.filter(({ reachable }) => !reachable).map(({ name }) => name);
  if (silent.length > 0) return `no response from ${silent.join(", ")}`;
  return planner.plan!.blocked[0]?.reason;
}
