// Resolves what a command line tests: the system, its nodes and network, and the faults that the
// runner can inject there.

import { parseSites } from "../../scripts/support/sites.ts";
import { parseChoice, parseInteger, UsageError } from "../base/flag_values.ts";
import { MAELSTROM_PREFIX } from "../maelstrom/system.ts";
import { worksOnHosts } from "../hosts/abilities.ts";
import { parseHosts } from "../hosts/flag.ts";
import { netnsUnavailableReason } from "../links/netns.ts";
import { NEMESIS_NAMES } from "../nemeses/mod.ts";
import { type RunOptions, shellQuote } from "../options.ts";
import { BUILT_IN_MODULES, EXTERNAL_SYSTEMS } from "../systems/external/mod.ts";
import { type Declarations, findDeclarations, SYSTEM_NAMES } from "../systems/mod.ts";
import { COMMAND_PREFIX, parseProgramCommand } from "../systems/program/command.ts";
import { CommandLineError } from "../systems/program/shell_split.ts";
import {
  CAPABILITIES,
  type Capabilities,
  externalCapabilities,
  isModulePath,
  supportedFaults,
} from "../systems/capabilities.ts";
import type { Ability, Site } from "../types.ts";
import { type Flags, HTTP, MESSAGES, type ProtocolDefaults } from "./flags.ts";

export interface Target {
  readonly system: string;
  /** The defaults of the protocol that the system's clients speak. */
  readonly protocol: ProtocolDefaults;
  /** Whether the system is the user's own command or module, whose features must be probed. */
  readonly isProgram: boolean;
  /** Whether the system is anything other than a built-in store or a Maelstrom node. */
  readonly isForeign: boolean;
  readonly nodes: number;
  readonly hosts: RunOptions["hosts"];
  readonly net: RunOptions["net"];
  readonly sites: readonly Site[];
  readonly edges: readonly Site[];
  readonly capabilities: Capabilities;
  /** Names of the faults that the system declares, and that work on its hosts. */
  readonly declared: readonly string[];
  /** Returns what the runner can do to the system if the links use `net`. */
  listAbilities(net: RunOptions["net"]): Ability[];
}

/** `ofModule` and `canCutLinks` are those of `parseCommand`. */
export function resolveTarget(
  flags: Flags,
  ofModule: Declarations | undefined,
  canCutLinks: boolean,
): Target {
  const system = parseSystem(chooseSystem(flags));
  const protocol = system.startsWith(MAELSTROM_PREFIX) ? MESSAGES : HTTP;
  const { hosts, nodes } = parseMachines(flags, system, protocol);
  const { advertisesAddresses, faults, abilities: own = [] } = ofModule ?? findDeclarations(system);
  const declared = faults.filter((fault) => !hosts || worksOnHosts(fault)).map(({ name }) => name);
  const taken = declared.find((name) => NEMESIS_NAMES.includes(name));
  if (taken !== undefined) {
    throw new UsageError(`${system} declares the fault ${taken}, but that nemesis already exists`);
  }
  // Without namespaces, as on macOS, a system still gets the faults that need no links.
  const needsNamespaces = advertisesAddresses && netnsUnavailableReason() === undefined;
  const net = hosts ? "hosts" as const : parseChoice(
    flags.net ?? (needsNamespaces ? "netns" : "proxy"),
    "net",
    ["proxy", "netns"] as const,
  );
  const capabilities = lookupCapabilities(system);
  const sites = parseSiteFlags("--site", flags.site, findSiteObstacle(system, net));
  const edges = parseSiteFlags("--edge", flags.edge, findSiteObstacle(system, net));
  const listAbilities = (used: RunOptions["net"]): Ability[] => [
    ...advertisesAddresses && used === "proxy"
      ? capabilities.suffers
      : supportedFaults(capabilities, used).filter((one) =>
        canCutLinks || one !== "links" && one !== "packet-loss"
      ),
    // The clients' proxy does not depend on the links between the nodes.
    ...used === "hosts" ? [] : ["client-links"] as const,
    ...findSiteObstacle(system, used) === undefined ? ["sites"] as const : [],
    ...own,
  ];
  const isProgram = system.startsWith(COMMAND_PREFIX) || isModulePath(system);
  const isForeign = isProgram || findExternalSystem(system) !== undefined;
  return {
    system,
    protocol,
    isProgram,
    isForeign,
    nodes,
    hosts,
    net,
    sites,
    edges,
    capabilities,
    declared,
    listAbilities,
  };
}

function chooseSystem({ system, bin, words }: Flags): string {
  if (system !== undefined) return system;
  return bin === undefined
    ? "pontoon"
    : MAELSTROM_PREFIX + [bin, ...words.map(shellQuote)].join(" ");
}

/** Validates `--system`, which is a built-in name or a prefixed command line. */
function parseSystem(text: string): string {
  const prefix = [COMMAND_PREFIX, MAELSTROM_PREFIX].find((one) => text.startsWith(one));
  if (prefix === undefined) {
    if (SYSTEM_NAMES.includes(text) || isModulePath(text)) return text;
    throw new UsageError(
      `--system must be one of ${
        SYSTEM_NAMES.join(", ")
      }, ./MODULE.ts, ${COMMAND_PREFIX}COMMAND or ` +
        `${MAELSTROM_PREFIX}COMMAND: got ${text}`,
    );
  }
  try {
    parseProgramCommand(text.slice(prefix.length), prefix === COMMAND_PREFIX);
    return text;
  } catch (cause) {
    if (!(cause instanceof CommandLineError)) throw cause;
    throw new UsageError(`--system has an invalid command: ${cause.message}`);
  }
}

function parseMachines(
  flags: Flags,
  system: string,
  protocol: ProtocolDefaults,
): Pick<Target, "hosts" | "nodes"> {
  const isSingle = BUILT_IN_MODULES.some(({ name }) => name === system);
  const nodeCount = flags["node-count"] ?? flags.nodes;
  const hosts = parseHosts(
    flags,
    system,
    nodeCount === undefined ? undefined : parseNodeCount(nodeCount),
  );
  const nodes = hosts?.length ?? parseNodeCount(nodeCount ?? (isSingle ? "1" : protocol.nodes));
  if (isSingle && nodes > 1) throw new UsageError(`--nodes must be 1 for ${system}: got ${nodes}`);
  return { hosts, nodes };
}

/** Parses a node count, or Maelstrom's list of node names (`n1,n2,n3`). */
function parseNodeCount(text: string): number {
  const names = text.split(",");
  return names.every((name, i) => name === `n${i + 1}`)
    ? names.length
    : parseInteger(text, "nodes");
}

function findExternalSystem(system: string) {
  return [...EXTERNAL_SYSTEMS, ...BUILT_IN_MODULES].find(({ name }) => name === system);
}

function lookupCapabilities(system: string): Capabilities {
  if (system.startsWith(MAELSTROM_PREFIX)) return CAPABILITIES.maelstrom;
  if (isModulePath(system)) return CAPABILITIES.module;
  if (system.startsWith(COMMAND_PREFIX)) return CAPABILITIES.program;
  const foreign = findExternalSystem(system);
  if (foreign !== undefined) return externalCapabilities(foreign);
  return system in CAPABILITIES
    ? CAPABILITIES[system as keyof typeof CAPABILITIES]
    : CAPABILITIES.wrong;
}

/** Returns why a run cannot have distant sites, if it cannot. */
function findSiteObstacle(system: string, net: RunOptions["net"]): string | undefined {
  if (system !== "pontoon") return `requires --system pontoon: got ${system}`;
  return net === "proxy" ? undefined : `requires --net proxy, which can delay links: got ${net}`;
}

function parseSiteFlags(flag: string, values: readonly string[] = [], obstacle?: string): Site[] {
  if (values.length > 0 && obstacle !== undefined) throw new UsageError(`${flag} ${obstacle}`);
  try {
    return parseSites(values, flag);
  } catch (cause) {
    throw new UsageError((cause as Error).message);
  }
}
