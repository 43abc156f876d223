// The wording of a cluster's conditions, which `kv status` and the dashboard's banner share. Texts
// start in lower case and have no full stop, because `kv status` prints them as they are.

import { describeOverload } from "./overload_view.ts";
import type { ToleranceView } from "./tolerance_view.ts";

export interface Condition {
  /** The field of the view that the condition comes from. */
  readonly kind: keyof ToleranceView | "idleMembers";
  readonly what: string;
  /** The cluster's response, or advice for the operator. */
  readonly advice: string;
  /** Names of the members that the texts mention. */
  readonly members: readonly string[];
}

/** Joins names as "a, b and c". */
function join(names: readonly string[]): string {
  return [names.slice(0, -1).join(", "), names.at(-1)].filter(Boolean).join(" and ");
}

function describeDisks(names: readonly string[], one: string, several: string): string {
  return names.length === 1
    ? `the disk of ${names[0]} ${one}`
    : `the disks of ${join(names)} ${several}`;
}

export function describeFullDisks(names: readonly string[]): string {
  return describeDisks(names, "is full", "are full");
}

export function describeIdleMembers(members: readonly string[]): Condition {
  return {
    kind: "idleMembers",
    what: `${join(members)} ${members.length === 1 ? "leads" : "lead"} nothing, ` +
      "because there are fewer partitions than nodes",
    advice: "to spread the load further, migrate to a cluster with more partitions",
    members,
  };
}

/** Lists what is wrong with the members that respond, causes before their effects. */
export function listConditions(
  view: ToleranceView,
  formatDuration: (durationMs: number) => string,
): Condition[] {
  const conditions: Condition[] = [];
  const add = (kind: Condition["kind"], members: readonly string[], what: string, advice: string) =>
    conditions.push({ kind, members, what, advice });
  for (const { between, isRelayed, forMs } of view.brokenLinks) {
    add(
      "brokenLinks",
      between,
      `the link between ${join(between)} is broken`,
      `they have had no direct link for ${formatDuration(forMs)}, ` +
        (isRelayed ? "and use a relay" : "and cannot reach each other"),
    );
  }
  for (const { name, to } of view.narrowLinks ?? []) {
    add(
      "narrowLinks",
      [name, ...to],
      `the link from ${name} to ${join(to)} was too narrow for the writes`,
      `${name} has given up the lead for ten minutes: check its network, or write less`,
    );
  }
  const { stalledDisks, fullDisks = [], belowReplication } = view;
  if (stalledDisks.length > 0) {
    const what = describeDisks(stalledDisks, "has stalled", "have stalled");
    add(
      "stalledDisks",
      stalledDisks,
      what,
      "syncs do not complete, so leaders move to other nodes",
    );
  }
  if (fullDisks.length > 0) {
    const advice = "a disk without room for the log counts as failed";
    add("fullDisks", fullDisks, describeFullDisks(fullDisks), advice);
  }
  for (const name of view.slowFollowers ?? []) {
    const advice = "it counts as failed: check its disk and network";
    add("slowFollowers", [name], `${name} cannot keep up with the writes`, advice);
  }
  for (const one of view.overloaded ?? []) {
    const advice = "if this lasts, add CPU time or nodes, or send less";
    add("overloaded", [one.name], `${one.name} is overloaded: ${describeOverload(one)}`, advice);
  }
  for (const name of view.slowCpus ?? []) {
    const advice = "it gives up its leaderships, and tries again later";
    add("slowCpus", [name], `${name} is short of CPU time`, advice);
  }
  for (const { partition, reason } of view.unfitMoves ?? []) {
    const advice = "add a node or space, or delete keys";
    add("unfitMoves", [], `partition ${partition} does not fit: ${reason}`, advice);
  }
  for (const { partition, to, isCancelled } of view.stalledMoves ?? []) {
    add(
      "stalledMoves",
      to,
      `the move of partition ${partition}${to.length === 0 ? "" : ` to ${join(to)}`} has stalled`,
      isCancelled ? "it was cancelled" : "it is waiting for the partition's majority",
    );
  }
  if (belowReplication !== undefined) {
    const { partitions, voters, replication } = belowReplication;
    const subject = partitions === 1 ? "1 partition is" : `${partitions} partitions are`;
    add(
      "belowReplication",
      [],
      `${subject} below the replication factor of ${replication}`,
      `the weakest has ${voters}, and each replica needs a node of its own`,
    );
  }
  return conditions;
}
