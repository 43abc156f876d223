// Says which faults are possible on other machines, and why the others are not.

import type { Ability, FaultOutline, Nemesis } from "../types.ts";

const NO_DISK = "the runner does not touch a host's disk";
const ONLY_DROPS = "nftables can only drop packets";

/** Matches the nemeses whose family stands for them in a list. */
const VARIANT = /^(partition|power-cut|damage|clients)-/;

const OBSTACLES: Readonly<Partial<Record<Ability, string>>> = {
  clocks: "the runner never sets a host's clock",
  space: NO_DISK,
  power: NO_DISK,
  disks: NO_DISK,
  files: NO_DISK,
  "unknown-files": NO_DISK,
  membership: "they need spare nodes, or delete a node's files",
  "slow-links": ONLY_DROPS,
  frames: ONLY_DROPS,
  "client-links": "the runner does not proxy the clients of a host",
};

/**
 * Returns why nodes on hosts lack `ability`, or undefined if they can have it.
 *
 * @param linkObstacle the reason why these hosts cannot drop packets, if there is one
 */
export function findHostObstacle(ability: Ability, linkObstacle?: string): string | undefined {
  return ability === "links" || ability === "packet-loss" ? linkObstacle : OBSTACLES[ability];
}

/** Returns whether a declared fault works on hosts. `whileStopped` expects the node's files. */
export function worksOnHosts({ steps }: FaultOutline): boolean {
  return !steps.includes("whileStopped");
}

/** Returns a line for each reason to leave nemeses out. */
export function describeOmissions(
  nemeses: readonly Nemesis[],
  declared: readonly FaultOutline[],
  linkObstacle: string | undefined,
): string[] {
  const omitted = [
    ...nemeses.flatMap(({ name, needs }) =>
      needs.flatMap((need) => findHostObstacle(need, linkObstacle) ?? []).slice(0, 1)
        .map((reason) => ({ name, reason }))
    ),
    ...declared.filter((fault) => !worksOnHosts(fault)).map(({ name }) => ({
      name,
      reason: NO_DISK,
    })),
  ];
  return [...Map.groupBy(omitted, ({ reason }) => reason)].map(([reason, group]) => {
    const names = group.map(({ name }) => name).filter((name) => !VARIANT.test(name));
    return `Left out, because ${reason}: ${names.join(", ")}`;
  });
}
