// Registry of the nemeses, with lookup by name and filtering by a system's abilities.

import type { Ability, FaultOutline, Nemesis } from "../types.ts";
import { CLIENTS, CLIENTS_LOST_REPLIES } from "./client_links.ts";
import { commandNemesis } from "./custom_command.ts";
import { declaredNemesis } from "./declared.ts";
import { DAMAGE_NEMESES, DAMAGE_SINGLES } from "./corruption.ts";
import { LAG, LINK_NEMESES, LOST_REPLIES } from "./links.ts";
import { CLOCK_REWIND, CLOCK_SKEW, MACHINE_NEMESES } from "./clock_and_disk.ts";
import { MEMBER_NEMESES } from "./members.ts";
import { PARTITION_FOLLOWER, PARTITION_NEMESES, PARTITION_SINGLES } from "./network_partitions.ts";
import { POWER_CUT_SNAPSHOT, POWER_NEMESES, POWER_QUORUMS, POWER_SINGLES } from "./power.ts";
import { PROCESS_NEMESES, PROCESS_SINGLES } from "./processes.ts";
import { PAUSE_FAILOVER, RESTART_FAILOVER } from "./deposed_leader.ts";
import { ELECTION_NEMESES } from "./elections.ts";
import { PARTITION_SITE } from "./sites.ts";
import { STALE_FAILOVER } from "./stale_failover.ts";
import { TORN_WRITE } from "./torn_write.ts";
import { REPLACE_NEMESES } from "./disk_replacement.ts";
import { REPLACE_MACHINE, SUCCESSORS } from "./machine_replacement.ts";
import { OVERLOAD_NEMESES } from "./overload.ts";

export { runNemeses } from "./schedule.ts";

/** The nemeses that `all` selects. Most of them pick a random variant at each injection. */
export const MAIN_NEMESES: readonly Nemesis[] = [
  ...PROCESS_NEMESES,
  ...POWER_NEMESES,
  ...DAMAGE_NEMESES,
  ...MEMBER_NEMESES,
  ...REPLACE_NEMESES,
  ...PARTITION_NEMESES,
  PARTITION_SITE,
  ...LINK_NEMESES,
  CLIENTS,
  ...MACHINE_NEMESES,
];

/** The nemeses that `each` selects. Those that `all` omits need a run without other faults. */
export const CAMPAIGN_NEMESES: readonly Nemesis[] = [
  ...MAIN_NEMESES,
  ...OVERLOAD_NEMESES,
  REPLACE_MACHINE,
];

/** All nemeses, including the single-variant ones for targeted runs. */
export const NEMESES: readonly Nemesis[] = [
  ...CAMPAIGN_NEMESES,
  ...PROCESS_SINGLES,
  ...POWER_SINGLES,
  ...POWER_QUORUMS,
  POWER_CUT_SNAPSHOT,
  ...DAMAGE_SINGLES,
  ...PARTITION_SINGLES,
  PARTITION_FOLLOWER,
  CLOCK_SKEW,
  CLOCK_REWIND,
  LAG,
  LOST_REPLIES,
  CLIENTS_LOST_REPLIES,
  STALE_FAILOVER,
  PAUSE_FAILOVER,
  RESTART_FAILOVER,
  TORN_WRITE,
  ...ELECTION_NEMESES,
];

/** Valid values of `--nemesis`. */
export const NEMESIS_NAMES: readonly string[] = ["none", "all", ...NEMESES.map(({ name }) => name)];

/** Setup that a set of nemeses requires of a system. */
export interface Needs {
  readonly proxy: boolean;
  readonly faulty: boolean;
  readonly spares: number;
  readonly mayCutPower?: boolean;
  readonly proxiesClients?: boolean;
}

/**
 * Looks up nemeses by name, expanding `all` and `none`. `commands` holds `--fault` definitions,
 * and `declared` the faults of the system itself.
 *
 * @throws Error if a name is unknown
 */
export function findNemeses(
  names: readonly string[],
  commands: readonly string[] = [],
  declared: readonly FaultOutline[] = [],
): readonly Nemesis[] {
  const known = [...commands.map(commandNemesis), ...NEMESES, ...declared.map(declaredNemesis)];
  const found = names.flatMap((name) => {
    if (name === "none") return [];
    if (name === "all") return MAIN_NEMESES;
    const nemesis = known.find((one) => one.name === name);
    if (nemesis === undefined) throw new Error(`Cannot find the nemesis ${name}`);
    return [nemesis];
  });
  return [...new Set(found)];
}

/** Returns the setup that `nemeses` require. */
export function requiredSetup(nemeses: readonly Nemesis[]): Needs {
  const needs = new Set(nemeses.flatMap((nemesis) => nemesis.needs));
  return {
    proxy: needs.has("links") || needs.has("slow-links") || needs.has("frames"),
    faulty: needs.has("disks") || needs.has("space") || needs.has("clocks"),
    spares: nemeses.includes(REPLACE_MACHINE) ? SUCCESSORS : needs.has("membership") ? 1 : 0,
    ...needs.has("power") && { mayCutPower: true },
    ...needs.has("client-links") && { proxiesClients: true },
  };
}

/** Splits `nemeses` by whether a system with `abilities` supports them. */
export function partitionBySupport(
  nemeses: readonly Nemesis[],
  abilities: ReadonlySet<Ability>,
): { readonly can: readonly Nemesis[]; readonly cannot: readonly Nemesis[] } {
  const fits = (nemesis: Nemesis) => nemesis.needs.every((need) => abilities.has(need));
  return { can: nemeses.filter(fits), cannot: nemeses.filter((nemesis) => !fits(nemesis)) };
}
