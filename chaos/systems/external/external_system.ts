// Adapter framework for external systems such as etcd, Redis and PostgreSQL. Nodes run the
// installed binaries, and a gateway translates the key API for each node.

import type { DeclaredFault } from "../../system_module.ts";
import type { Ability, Endpoint, Feature, TtlBehaviour } from "../../types.ts";
import type { SystemKind } from "../cluster.ts";
import { gatewayCommand, withGateways } from "../gateways.ts";
import { describeNode, outlineFaults } from "../module/declarations.ts";
import type { Layout, LinkShape, NodeLocation } from "../network_layout.ts";
import { ReaperClient } from "../program/reaper_client.ts";
import type { SnapshotSupport } from "../snapshots.ts";

/** Description of an external system. */
export interface ExternalSystem {
  readonly name: string;
  readonly features: readonly Feature[];
  readonly leases?: TtlBehaviour;
  /**
   * Supported machine faults besides power cuts. "clocks" does not work for Go programs. A node must
   * never replace its data directory, which may be a mount point.
   */
  readonly suffers: readonly Extract<Ability, "clocks" | "space">[];
  /** Returns why the system cannot run here and what to install, or undefined if it can run. */
  obstacle(): string | undefined;
  /**
   * How the proxy intercepts peer links. Absent if each node advertises a single address that
   * cannot be proxied, so that partitions require network namespaces.
   */
  readonly links?: LinkShape;
  /** Names of each node's additional ports, which peers reach without a proxy. */
  readonly ports?: readonly string[];
  /** Returns the addresses for a user's workload. Default: the node's client address, with HTTP. */
  readonly endpoint?: (place: NodeLocation) => Endpoint;
  /**
   * Faults of the system's own, as a module declares them. The words that `whileStopped` returns
   * are added to the node's command, because that is built anew for each start.
   */
  readonly faults?: Readonly<Record<string, DeclaredFault>>;
  readonly snapshots?: SnapshotSupport;
  /** Transfers leadership from `leader` to `successor`. */
  readonly transfer?: SystemKind["transfer"];
  /** Configures the nodes for one run. */
  nodes(layout: Layout, options: ExternalOptions): ExternalNodes;
}

export interface ExternalOptions {
  /** The values of `--set`. */
  readonly settings?: Readonly<Record<string, string>> | undefined;
  /** True if the run has power cuts, so that the nodes must not skip their syncs. */
  readonly mayCutPower?: boolean;
}

/**
 * The nodes of one run. All `NodeLocation` and `Layout` arguments have the real addresses, not the
 * gateway's.
 */
export interface ExternalNodes
  extends Pick<SystemKind, "command" | "status" | "examine" | "clock" | "versions"> {
  /** Name of the store in `gateway.ts` that connects to the nodes. */
  readonly store: string;
  /** Returns the store's connection target for a node. Default: the node's client address. */
  target?(place: NodeLocation): string;
}

/** Returns the path of the first of `names` found in `folders`, which defaults to `PATH`. */
export function findProgram(names: readonly string[], folders?: readonly string[]) {
  const all = folders ?? (Deno.env.get("PATH") ?? "").split(":").filter((part) => part !== "");
  return names.flatMap((name) => all.map((folder) => `${folder}/${name}`)).find(isFile);
}

function isFile(path: string): boolean {
  try {
    return Deno.statSync(path).isFile;
  } catch {
    return false;
  }
}

/** Builds the `SystemKind` and layout that run an external system behind gateways. */
export function externalKind(
  { name, features, leases, faults, nodes, endpoint, snapshots, transfer }: ExternalSystem,
  plain: Layout,
  options: ExternalOptions = {},
): { readonly kind: SystemKind; readonly layout: Layout } {
  const { layout, fronts } = withGateways(plain, endpoint);
  const own = nodes(plain, options);
  const plainly = (place: NodeLocation) => plain.locations.find((one) => one.name === place.name)!;
  const { target } = own;
  const gateways = target === undefined
    ? fronts
    : fronts.map(({ listen }, i) => ({ listen, target: target(plain.locations[i]!) }));
  const addedArgs = new Map<string, readonly string[]>();
  const reaping = new ReaperClient();
  return {
    kind: {
      name,
      features,
      abilities: ["processes"],
      ...leases && { leases },
      readyPath: "/health/ready",
      companion: gatewayCommand(own.store, gateways, plain),
      command(place, _, joining) {
        const command = own.command(plainly(place), plain, joining);
        return { ...command, args: [...command.args, ...addedArgs.get(place.name) ?? []] };
      },
      faults: {
        outlines: outlineFaults(faults),
        async perform(fault, step, place, dataDir) {
          const node = { ...describeNode(plainly(place), plain), dataDir };
          const result = await faults![fault]![step]!(node);
          if (step === "whileStopped" && Array.isArray(result)) addedArgs.set(place.name, result);
          return result;
        },
      },
      process: (place, onOwnEnd) => reaping.process(place, onOwnEnd),
      status: (place) => own.status(plainly(place), plain),
      ...own.examine && { examine: (place: NodeLocation) => own.examine!(plainly(place), plain) },
      ...own.clock && { clock: (place: NodeLocation) => own.clock!(plainly(place)) },
      snapshots: snapshots && {
        ...snapshots,
        write: snapshots.write && ((place) => snapshots.write!(plainly(place))),
        countReceived: snapshots.countReceived &&
          ((place) => snapshots.countReceived!(plainly(place))),
      },
      transfer: transfer && ((leader, successor) => transfer(plainly(leader), plainly(successor))),
      versions: own.versions,
      close: () => reaping.close(),
    },
    // Readiness probes go to the node's gateway.
    layout: {
      ...layout,
      locations: layout.locations.map((place) => ({ ...place, http: place.clientHttp })),
    },
  };
}
