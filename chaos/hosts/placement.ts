// Places the nodes of one run on hosts. The result is an ordinary `SystemKind` with `Links`, so the
// cluster and the nemeses do not know where a node runs. The clients stay on the runner's machine,
// and so the history has one clock.

import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { relative } from "node:path";
import { type PacketFilter, PacketLinks } from "../links/packet_links.ts";
import type { ClusterOptions, SystemKind } from "../systems/cluster.ts";
import {
  allLinks,
  CLIENT,
  type Layout,
  type LinkShape,
  networkLayout,
  split,
} from "../systems/network_layout.ts";
import type { Ability, HostLoss, Links } from "../types.ts";
import { findHostObstacle, worksOnHosts } from "./abilities.ts";
import { checkEach, checkPorts, connectHosts, findLinkObstacle } from "./connections.ts";
import type { Host } from "./host.ts";
import { copyToHost, installCommand, translateCommand } from "./install.ts";
import { RUN_FOLDER } from "./protocol.ts";
import { RemoteProcess } from "./remote_process.ts";

export interface PlacementOptions {
  /** The hosts' names for `ssh`, in the order of `names`. */
  readonly destinations: readonly string[];
  readonly names: readonly string[];
  /** The runner's folder for the nodes' logs. */
  readonly dir: string;
  readonly shape: LinkShape;
  readonly signal: AbortSignal | undefined;
}

type Placed = Pick<ClusterOptions, "kind" | "layout" | "links">;

/** The hosts of one run. */
class Placement {
  readonly #hosts: readonly Host[];
  readonly #names: readonly string[];
  readonly #linkObstacle: string | undefined;
  #isFinished = false;

  constructor(hosts: readonly Host[], names: readonly string[]) {
    this.#hosts = hosts;
    this.#names = names;
    this.#linkObstacle = findLinkObstacle(hosts);
  }

  /** Checks the hosts, and installs the nodes of the system that `create` returns. */
  async install(
    { dir, shape }: PlacementOptions,
    create: (layout: Layout) => Placed | Promise<Placed>,
  ): Promise<Placed> {
    const plain = networkLayout(this.#names, dir, {
      ...shape,
      addresses: new Map(this.#names.map((name) => [name, this.#findHost(name).facts.address])),
      locateData: (name) => `${this.#findHost(name).folder}/${RUN_FOLDER}/${name}`,
    });
    const { http, peer, ports = {} } = plain.locations[0]!;
    const used = new Set([split(http).port, split(peer).port, ...Object.values(ports)]);
    const { ofRunner, ofHosts } = await checkPorts(this.#hosts, [...used]);
    // A module may write files into a data directory. It does so on the runner, at the same path.
    for (const { folder } of this.#listUnshared()) {
      mkdirSync(folder, { recursive: true, mode: 0o700 });
    }
    const readText = (node: string, path: string) => {
      const host = this.#findHost(node);
      return host.call("readText", relative(host.folder, path));
    };
    const sources = [...new Set([...ofRunner, ...ofHosts.flat()])];
    const { kind, layout } = await create({ ...plain, hosts: { sources, readText } });
    await checkEach(this.#hosts, async (host, i) => {
      const place = layout.locations[i]!;
      await installCommand(kind.command(place, layout, false), host);
      await prepareData(host, place.dataDir);
    });
    const links = this.#linkObstacle === undefined ? await this.#startLinks(ofHosts) : undefined;
    return { kind: this.#adapt(kind), layout, links };
  }

  /** Stops the nodes, fetches the rest of their logs, and removes their rules and data. */
  async finish(): Promise<void> {
    this.#isFinished = true;
    for (const { folder } of this.#listUnshared()) rmSync(folder, { recursive: true, force: true });
    await checkEach(this.#hosts, (host) =>
      host.call("finish").catch((cause) => {
        // A lost host cleans up by itself.
        if (host.loss === undefined) throw cause;
      }));
  }

  #findHost(node: string): Host {
    return this.#hosts[this.#names.indexOf(node)]!;
  }

  #listUnshared(): Host[] {
    return this.#hosts.filter(({ isFolderShared }) => !isFolderShared);
  }

  #findLoss(): HostLoss | undefined {
    const host = this.#hosts.find(({ loss }) => loss !== undefined);
    return host && {
      node: this.#names[this.#hosts.indexOf(host)]!,
      atMs: host.loss!.atMs,
      reason: `the runner lost the host ${host.destination}: ${host.loss!.reason}`,
    };
  }

  #adapt({ faults, ...kind }: SystemKind): SystemKind {
    const explainLack = (ability: Ability) => findHostObstacle(ability, this.#linkObstacle);
    // Every host is asked, so that a host which lacks the server is named.
    const listVersions = () =>
      checkEach(
        this.#hosts,
        (host) => kind.versions((command) => host.call("run", translateCommand(command, host))),
      );
    /** The loss at the end of the run. A host that is lost later has not affected the run. */
    let final: { readonly loss: HostLoss | undefined } | undefined;
    return {
      ...kind,
      abilities: kind.abilities.filter((ability) => explainLack(ability) === undefined),
      faults: faults && { ...faults, outlines: faults.outlines.filter(worksOnHosts) },
      hosts: { explainLack, findLoss: () => final ? final.loss : this.#findLoss() },
      command: (place, ...rest) =>
        translateCommand(kind.command(place, ...rest), this.#findHost(place.name)),
      process: ({ name, logFile }, onOwnEnd) =>
        new RemoteProcess(this.#findHost(name), logFile, onOwnEnd),
      versions: async () => ({
        ...(await listVersions())[0],
        hosts: [...new Set(this.#hosts.map(({ facts }) => facts.os))].join(", "),
      }),
      close: async () => {
        await this.finish().finally(() => kind.close?.());
        final = { loss: this.#findLoss() };
      },
    };
  }

  /** @param sources the addresses from which each host's packets come */
  #startLinks(sources: readonly (readonly string[])[]): Promise<Links> {
    // A host may be the jump host of another, so it spares the SSH traffic of all.
    const sshPorts = this.#hosts.map(({ facts }) => facts.sshPort);
    const filter: PacketFilter = {
      replaceRules: async (counters, drops) => {
        // An interrupted run abandons its nemeses, which must then add no rule.
        if (this.#isFinished) return;
        await Promise.all(this.#hosts.map((host, i) => {
          const rules = drops.filter(({ to }) => to === this.#names[i]).map(({ from, action }) =>
            `ip saddr { ${sources[this.#names.indexOf(from)]!.join(", ")} } ${action}`
          );
          return host.call("filter", { counters, sshPorts, rules });
        }));
      },
      listCounters: () => Promise.all(this.#hosts.map((host) => host.call("listCounters"))),
      // `finish` removes the tables.
      close: () => Promise.resolve(),
    };
    const links = allLinks(this.#names).filter(({ from }) => from !== CLIENT);
    return PacketLinks.start("hosts", links, filter);
  }
}

/** Creates a data directory on its host, with the files that a module has put into the runner's. */
async function prepareData(host: Host, dataDir: string): Promise<void> {
  const path = relative(host.folder, dataDir);
  await host.call("makeFolder", path);
  if (host.isFolderShared) return;
  // The runner keeps such files, because the module's client may need a certificate among them.
  if (existsSync(dataDir) && readdirSync(dataDir).length > 0) await copyToHost(host, dataDir, path);
  else rmSync(host.folder, { recursive: true, force: true });
}

/**
 * Places the system that `create` returns on hosts, without starting it. Rejects with what each host
 * lacks.
 */
export async function placeOnHosts(
  options: PlacementOptions,
  create: (layout: Layout) => Placed | Promise<Placed>,
): Promise<Placed> {
  const hosts = await connectHosts(options.destinations, options.signal);
  const placement = new Placement(hosts, options.names);
  try {
    return await placement.install(options, create);
  } catch (cause) {
    await placement.finish().catch(() => {});
    throw cause;
  }
}
