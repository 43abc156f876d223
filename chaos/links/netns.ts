// Builds a test network from Linux network namespaces: one per node, joined by a bridge. Requires
// root.
//
// Every name contains the PID of the runner that created it, so that a later runner can remove the
// leftovers of a crashed one. Resources with other names are never touched.

import { existsSync } from "node:fs";
import { run } from "../../scripts/support/run.ts";
import { tryClaim } from "../base/claims.ts";

/**
 * Prefix of all namespace, interface and table names. Interface names are limited to 15 characters.
 */
const PREFIX = "pnt";

/** The network of one run. */
export interface Network {
  readonly tag: string;
  /** IP address of the chaos runner on the bridge. */
  readonly hostAddress: string;
  /** IP addresses by node name. */
  readonly addresses: ReadonlyMap<string, string>;
}

/** Returns why namespaces are unavailable on this machine, or undefined if they are available. */
export function netnsUnavailableReason(): string | undefined {
  if (Deno.build.os !== "linux") return "network namespaces require Linux";
  if (Deno.uid() !== 0) return "network namespaces require root";
  const missing = ["ip", "nft"].find((program) =>
    !["/usr/sbin", "/sbin", "/usr/bin", "/bin"].some((folder) => existsSync(`${folder}/${program}`))
  );
  return missing === undefined ? undefined : `network namespaces require the program ${missing}`;
}

/** Returns the namespace name of the node with index `place`. */
export function namespaceName(tag: string, place: number): string {
  return `${tag}n${place}`;
}

function namePrefix(pid: number): string {
  return `${PREFIX}${pid.toString(36)}_`;
}

/** Returns the PID encoded in a name, or undefined if this module did not create the name. */
function parsePid(name: string): number | undefined {
  const match = new RegExp(`^${PREFIX}([0-9a-z]{1,5})_(?:[nhc]\\d+|b|t)$`).exec(name);
  return match === null ? undefined : parseInt(match[1]!, 36);
}

interface Leftover {
  readonly name: string;
  readonly remove: readonly [string, ...string[]];
}

async function listResources(): Promise<Leftover[]> {
  const spaces: { name: string }[] = JSON.parse(
    await run("ip", ["-json", "netns", "list"]) || "[]",
  );
  const links: { ifname: string }[] = JSON.parse(await run("ip", ["-json", "link", "show"]));
  const tables: { nftables: { table?: { family: string; name: string } }[] } = JSON.parse(
    await run("nft", ["--json", "list", "tables"]),
  );
  return [
    ...links.map(({ ifname }): Leftover => ({
      name: ifname,
      remove: ["ip", "link", "delete", ifname],
    })),
    ...spaces.map(({ name }): Leftover => ({ name, remove: ["ip", "netns", "delete", name] })),
    ...tables.nftables.flatMap(({ table }): Leftover[] =>
      table === undefined ? [] : [{
        name: table.name,
        remove: ["nft", "delete", "table", table.family, table.name],
      }]
    ),
  ].filter(({ name }) => parsePid(name) !== undefined);
}

/** Removes the resources whose creator's PID satisfies `owned`. */
async function removeResources(owned: (pid: number) => boolean): Promise<void> {
  for (const { name, remove: [program, ...args] } of await listResources()) {
    if (!owned(parsePid(name)!)) continue;
    // The resource may be gone already: deleting a namespace or one end of a veth pair cascades.
    await run(program, args).catch(() => {});
  }
}

/** Removes the resources of runners that no longer exist. */
export async function removeLeftovers(): Promise<void> {
  await removeResources((pid) => !existsSync(`/proc/${pid}`));
}

/** Removes the network that this process created. */
export async function removeNetwork(): Promise<void> {
  await removeResources((pid) => pid === Deno.pid);
  subnetClaim?.close();
  subnetClaim = undefined;
}

/** The claim on the subnet of this process's network. */
let subnetClaim: ReturnType<typeof tryClaim>;

/** Claims the first /24 in 10.213.0.0/16 that is absent from the routing table. */
async function freeNet(): Promise<string> {
  const routes = await run("ip", ["route", "show"]);
  for (let i = 0; i < 256; i++) {
    if (routes.includes(`10.213.${i}.`)) continue;
    subnetClaim = tryClaim(`subnet-${i}`);
    if (subnetClaim !== undefined) return `10.213.${i}`;
  }
  throw new Error("Cannot find a free network in 10.213.0.0/16");
}

/**
 * Creates a bridge and one namespace for each of `names`. `PacketLinks` injects faults by adding
 * nftables rules to the bridge.
 */
export async function createNetwork(names: readonly string[]): Promise<Network> {
  await removeLeftovers();
  const tag = namePrefix(Deno.pid);
  const net = await freeNet();
  const ip = (command: string) => run("ip", command.split(" "));
  try {
    await ip(`link add ${tag}b type bridge`);
    await ip(`addr add ${net}.1/24 dev ${tag}b`);
    await ip(`link set ${tag}b up`);
    const addresses = new Map<string, string>();
    for (const [place, name] of names.entries()) {
      const [space, host, child] = [
        namespaceName(tag, place),
        `${tag}h${place}`,
        `${tag}c${place}`,
      ];
      const address = `${net}.${place + 11}`;
      await ip(`netns add ${space}`);
      await ip(`link add ${host} type veth peer name ${child}`);
      await ip(`link set ${host} master ${tag}b`);
      await ip(`link set ${host} up`);
      await ip(`link set ${child} netns ${space}`);
      await ip(`-n ${space} addr add ${address}/24 dev ${child}`);
      await ip(`-n ${space} link set ${child} up`);
      await ip(`-n ${space} link set lo up`);
      addresses.set(name, address);
    }
    return { tag, hostAddress: `${net}.1`, addresses };
  } catch (cause) {
    await removeNetwork();
    throw cause;
  }
}
