// Registry and factory of the systems under test.

import { resolve } from "node:path";
import { findPowerObstacle } from "../disks/loop_disks.ts";
import { keepPreparedFiles } from "../disks/prepared_files.ts";
import { placeOnHosts } from "../hosts/placement.ts";
import { createBridgeFilter } from "../links/bridge_filter.ts";
import { createNetwork, namespaceName, netnsUnavailableReason } from "../links/netns.ts";
import { PacketLinks } from "../links/packet_links.ts";
import { DEFAULTS, type MaelstromOptions } from "../maelstrom/options.ts";
import { MAELSTROM_PREFIX, MaelstromSystem } from "../maelstrom/system.ts";
import type { Links, Site, System } from "../types.ts";
import { Cluster, type SystemKind } from "./cluster.ts";
import { denoKv } from "./deno_kv.ts";
import { externalKind } from "./external/external_system.ts";
import { BUILT_IN_MODULES, EXTERNAL_SYSTEMS } from "./external/mod.ts";
import {
  COMMAND_PREFIX,
  parseProgramCommand,
  program,
  programLinks,
  type ProgramOptions,
  userFolder,
} from "./program/command.ts";
import { programFile } from "./program/program_file.ts";
import {
  allLinks,
  type Layout,
  type LinkShape,
  loopbackLayout,
  networkLayout,
  withClientLinks,
} from "./network_layout.ts";
import { outlineFaults } from "./module/declarations.ts";
import { describeModule, type ModuleDescription, moduleKind } from "./module/system.ts";
import { withMachines } from "./external_faults.ts";
import { faketimeObstacle } from "./faketime.ts";
import { pontoon, REDIS_PORTS, withSentinelPorts } from "./pontoon.ts";
import { viaFrontend } from "./pontoon_frontends.ts";
import {
  CAPABILITIES,
  type Capabilities,
  externalCapabilities,
  isModulePath,
  listDeclaredAbilities,
} from "./capabilities.ts";
import { withSites } from "./sites.ts";
import { BUGGY_SYSTEMS, buggySystem } from "./buggy.ts";

export { BUGGY_SYSTEMS };
export const SYSTEM_NAMES: readonly string[] = [
  "pontoon",
  "pontoon-redis",
  "pontoon-deno-kv",
  "deno-kv",
  ...[...EXTERNAL_SYSTEMS, ...BUILT_IN_MODULES].map(({ name }) => name),
  ...BUGGY_SYSTEMS,
];

/** What a system declares about itself, and the command line needs in order to plan its runs. */
export type Declarations =
  & Pick<ModuleDescription, "advertisesAddresses" | "faults">
  & Partial<Pick<ModuleDescription, "abilities">>;

/** Returns the declarations of a system that is not a user's module. */
export function findDeclarations(name: string): Declarations {
  const foreign = EXTERNAL_SYSTEMS.find((one) => one.name === name);
  return {
    advertisesAddresses: foreign !== undefined && foreign.links === undefined,
    faults: outlineFaults(foreign?.faults),
    abilities: listDeclaredAbilities(foreign),
  };
}

/** Options for `createSystem`. */
export interface SystemOptions {
  readonly name: string;
  /** Number of nodes. Ignored by single-node systems. */
  readonly nodes: number;
  /** Number of spare nodes, for systems that support membership changes. Default: 0. */
  readonly spares?: number;
  /** Number of Pontoon read replicas, named e1, e2 and so on. Default: 0. */
  readonly readReplicas?: number;
  /** Distant sites, which get the last of the read replicas. They need the net "proxy". */
  readonly sites?: readonly Site[] | undefined;
  /** Directory for data and logs. It is created if necessary. */
  readonly dir: string;
  /** Mechanism for link faults. Default: "none". */
  readonly net?: "none" | Links["net"];
  /** Routes the clients through a proxy too, except with the net "hosts". Default: false. */
  readonly proxiesClients?: boolean | undefined;
  /** Lowers the snapshot threshold of a system that declares how. Default: false. */
  readonly snapshotsOften?: boolean | undefined;
  /** With the net "hosts", the machine of each node, by its name for `ssh`. */
  readonly hosts?: readonly string[] | undefined;
  /** Enables clock and disk fault injection, where supported. Default: false. */
  readonly faulty?: boolean;
  readonly seed: number;
  /** Gives another program's nodes disks whose power can be cut, if possible. Default: false. */
  readonly mayCutPower?: boolean;
  /** Allows damaging the files of another program. Default: false. */
  readonly mayDamage?: boolean;
  /** Checkout to run Pontoon from, with a trailing slash. Default: this repository. */
  readonly root?: string;
  /** Additional flags for every Pontoon node. */
  readonly flags?: readonly string[];
  /** Opens the Redis frontend of every Pontoon node. Default: false. */
  readonly redis?: boolean;
  /** Readiness and leader paths of a `cmd:` system. */
  readonly program?: Omit<ProgramOptions, "command">;
  readonly maelstrom?: MaelstromOptions;
  /** Allows killing Maelstrom nodes, which have no durable storage. Default: false. */
  readonly mayKill?: boolean;
  /** The values of `--consistency` and `--set`, for a system that configures itself by them. */
  readonly consistency?: string | undefined;
  readonly settings?: Readonly<Record<string, string>> | undefined;
  /** Ends the loading of a module. */
  readonly signal?: AbortSignal | undefined;
}

/** Options that rule out the setup for the faults which hosts cannot suffer. */
const PLAIN_MACHINES = { spares: 0, faulty: false, mayCutPower: false, mayDamage: false } as const;

interface PlacedKind {
  readonly kind: SystemKind;
  readonly layout: Layout;
}

/** A resolved system: its factory and its node names, with the spares and read replicas last. */
interface ResolvedSystem {
  readonly kind: (layout: Layout) => PlacedKind | Promise<PlacedKind>;
  readonly names: readonly string[];
  readonly nodes: number;
  readonly shape: LinkShape;
  /** True if the nodes dial each other at their own addresses, which bypasses the proxy. */
  readonly advertisesAddresses?: boolean;
}

function namesOf(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `n${i + 1}`);
}

/** Lets nemeses damage the files of another program, or take its disk away. */
function allowDamage(kind: SystemKind): SystemKind {
  return {
    ...kind,
    abilities: [...kind.abilities, "files", "unknown-files"],
    command(place, ...rest) {
      const command = kind.command(place, ...rest);
      keepPreparedFiles(place.dataDir);
      return command;
    },
  };
}

async function resolveSystem(options: SystemOptions): Promise<ResolvedSystem> {
  const { name, nodes, spares = 0, faulty = false, mayCutPower = false, root, flags, redis } =
    options;
  const { consistency, settings, signal } = options;
  const names = namesOf(nodes);
  const isRemote = options.net === "hosts";
  const plainly = (kind: SystemKind) => (layout: Layout) => ({ kind, layout });
  /** Adds the faults that are injected from outside an unmodified program. */
  const onMachines =
    (place: ResolvedSystem["kind"], { suffers }: Capabilities) => async (plain: Layout) => {
      const { kind, layout } = await place(plain);
      const own = options.mayDamage && nodes >= 3 ? allowDamage(kind) : kind;
      const wanted = suffers.filter((one) => one === "power" ? mayCutPower : faulty);
      return {
        kind: faulty || mayCutPower ? await withMachines(own, layout, wanted) : own,
        layout,
      };
    };
  if (name === "pontoon" || name === "pontoon-deno-kv" || name === "pontoon-redis") {
    const readReplicas = Array.from({ length: options.readReplicas ?? 0 }, (_, i) => `e${i + 1}`);
    const own = Object.entries(settings ?? {}).map(([flag, value]) => `--${flag}=${value}`);
    const nodeKind = pontoon(
      { faulty: faulty || mayCutPower, root, flags: [...flags ?? [], ...own], readReplicas },
      names,
    );
    const all = [...namesOf(nodes + spares), ...readReplicas];
    const place = name === "pontoon"
      ? plainly(nodeKind)
      : (plain: Layout) => viaFrontend(name, nodeKind, plain);
    return {
      kind: (plain) => place(withSentinelPorts(plain)),
      names: name === "pontoon" ? all : names,
      nodes,
      shape: { framed: true, directPorts: redis || name === "pontoon-redis" ? REDIS_PORTS : [] },
    };
  }
  if (name === "deno-kv") {
    return {
      kind: onMachines(plainly(denoKv()), CAPABILITIES["deno-kv"]),
      names: namesOf(1),
      nodes: 1,
      shape: { peersByHttp: true },
    };
  }
  const foreign = EXTERNAL_SYSTEMS.find((one) => one.name === name);
  const builtIn = BUILT_IN_MODULES.find((one) => one.name === name);
  const blocker = isRemote ? undefined : (foreign ?? builtIn)?.obstacle();
  if (blocker !== undefined) throw new Error(`Cannot use the system ${name}: ${blocker}`);
  if (foreign !== undefined) {
    const kind = onMachines(
      (plain) => externalKind(foreign, plain, { settings, mayCutPower }),
      externalCapabilities(foreign),
    );
    const shape = { ...foreign.links, directPorts: foreign.ports };
    return { kind, names, nodes, shape, advertisesAddresses: !foreign.links };
  }
  if (builtIn !== undefined || isModulePath(name)) {
    const path = builtIn?.path ?? name;
    const description = await describeModule(path, signal);
    const kind = onMachines(async (plain) => {
      const made = await moduleKind(path, plain, {
        description,
        consistency,
        settings,
        signal,
        isRemote,
        isHttp: builtIn === undefined,
      });
      const { versions } = builtIn ?? made.kind;
      return { ...made, kind: { ...made.kind, name, versions } };
    }, CAPABILITIES.module);
    const { ports, advertisesAddresses } = description;
    return { kind, names, nodes, shape: { peersByHttp: true, ports }, advertisesAddresses };
  }
  if (name.startsWith(COMMAND_PREFIX)) {
    const given = { ...options.program, command: name.slice(COMMAND_PREFIX.length) };
    return {
      kind: onMachines(plainly(program(given, isRemote)), CAPABILITIES.program),
      names,
      nodes,
      shape: programLinks(given),
    };
  }
  const kind = BUGGY_SYSTEMS.find((one) => one === name);
  if (kind === undefined) {
    throw new Error(`Cannot find the system ${name}: ${SYSTEM_NAMES.join(", ")}`);
  }
  return {
    kind: onMachines(plainly(buggySystem(kind)), CAPABILITIES.wrong),
    names,
    nodes,
    shape: { peersByHttp: true },
  };
}

/** Returns whether the system `name` has only one node. */
export function isSingleNode(name: string): boolean {
  return name === "deno-kv" || BUILT_IN_MODULES.some((one) => one.name === name);
}

/** Returns why the clocks of the system `name` cannot be skewed, if that is known in advance. */
export function clockObstacle(name: string): string | undefined {
  if (name.startsWith("pontoon")) return undefined;
  if (!name.startsWith(COMMAND_PREFIX)) return faketimeObstacle();
  const { words } = parseProgramCommand(name.slice(COMMAND_PREFIX.length), true);
  try {
    return faketimeObstacle(programFile(words[0]!, userFolder()));
  } catch {
    // The name has a placeholder, or the first run will report that the program is missing.
    return faketimeObstacle();
  }
}

/** Returns why the power of the system `name` cannot be cut on this machine, if so. */
export function powerObstacle(name: string): string | undefined {
  return name.startsWith("pontoon") && !isModulePath(name) ? undefined : findPowerObstacle();
}

/**
 * Creates a system without starting it. With "netns" this creates the network, which `stop`
 * removes.
 *
 * @throws Error if the system is unknown or cannot run on this machine
 */
export async function createSystem(options: SystemOptions): Promise<System> {
  const { net = "none", seed, readReplicas = 0, snapshotsOften, settings } = options;
  // Use an absolute path, because nodes may have a different working directory.
  const dir = resolve(options.dir);
  Deno.mkdirSync(dir, { recursive: true });
  if (options.name.startsWith(MAELSTROM_PREFIX)) {
    const { maelstrom = DEFAULTS, mayKill = false } = options;
    const ids = Array.from({ length: options.nodes }, (_, i) => `n${maelstrom.firstNode + i}`);
    const command = options.name.slice(MAELSTROM_PREFIX.length);
    return new MaelstromSystem(command, ids, dir, seed, maelstrom, mayKill);
  }
  const { kind, names, nodes, shape, advertisesAddresses } = await resolveSystem(
    net === "hosts" ? { ...options, ...PLAIN_MACHINES } : options,
  );
  const common = { nodes, seed, snapshotsOften, settings };
  const place = (layout: Layout) =>
    kind(withSites(options.proxiesClients ? withClientLinks(layout) : layout, options.sites ?? []));
  if (net === "hosts") {
    const placement = { destinations: options.hosts!, names, dir, shape, signal: options.signal };
    return new Cluster({ ...await placeOnHosts(placement, kind), ...common });
  }
  if (net === "proxy" && advertisesAddresses) {
    throw new Error(
      `Cannot proxy the links of ${options.name} because its nodes announce their own addresses: ` +
        "use --net netns (as root on Linux) or --nemesis kill",
    );
  }
  if (net !== "netns") {
    const layout = loopbackLayout(names, dir, { ...shape, proxied: net === "proxy" });
    return new Cluster({ ...await place(layout), ...common, readReplicas });
  }
  const blocker = netnsUnavailableReason();
  if (blocker !== undefined) throw new Error(`Cannot use --net netns: ${blocker}`);
  const network = await createNetwork(names);
  const { addresses, tag } = network;
  return new Cluster({
    ...await place(networkLayout(names, dir, { ...shape, addresses })),
    ...common,
    readReplicas,
    links: await PacketLinks.start("netns", allLinks(names), createBridgeFilter(network)),
    wrap: ({ program, args, ...rest }, { name }) => ({
      program: "ip",
      args: ["netns", "exec", namespaceName(tag, names.indexOf(name)), program, ...args],
      ...rest,
    }),
  });
}
