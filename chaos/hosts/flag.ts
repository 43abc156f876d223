// Parses `--hosts`, and rejects the flags that cannot go with it.

import { UsageError } from "../base/flag_values.ts";
import { MAELSTROM_PREFIX } from "../maelstrom/system.ts";
import { isSingleNode } from "../systems/mod.ts";

/** A name for `ssh`: `HOST`, `USER@HOST` or `ssh://USER@HOST:PORT`. It cannot pass for an option. */
const DESTINATION = /^\w[\w.@:/+-]*$/;

interface Flags {
  readonly hosts?: string | undefined;
  readonly net?: string | undefined;
  readonly "read-replicas"?: string | undefined;
  readonly site?: readonly string[] | undefined;
}

/**
 * Returns the hosts, or undefined if the nodes run on this machine.
 *
 * @param nodes the number of nodes, if the command line gives one
 * @throws UsageError
 */
export function parseHosts(
  flags: Flags,
  system: string,
  nodes: number | undefined,
): string[] | undefined {
  if (flags.hosts === undefined) return undefined;
  const hosts = flags.hosts.split(",").map((host) => host.trim());
  if (!hosts.every((host) => DESTINATION.test(host)) || new Set(hosts).size < hosts.length) {
    throw new UsageError(
      `--hosts must list different machines as ssh names them, such as a,root@b: got ${flags.hosts}`,
    );
  }
  if (system.startsWith(MAELSTROM_PREFIX)) {
    throw new UsageError(
      "--hosts cannot be used with a Maelstrom node, whose network is simulated",
    );
  }
  if (isSingleNode(system) && hosts.length > 1) {
    throw new UsageError(
      `--hosts must name one machine, because ${system} has one node: got ${flags.hosts}`,
    );
  }
  if (nodes !== undefined && nodes !== hosts.length) {
    throw new UsageError(`--nodes must be ${hosts.length}, one for each of --hosts: got ${nodes}`);
  }
  const excluded = (["net", "read-replicas", "site"] as const)
    .find((flag) => flags[flag] !== undefined);
  if (excluded !== undefined) throw new UsageError(`--${excluded} cannot be used with --hosts`);
  return hosts;
}
