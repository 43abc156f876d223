// Connects to the hosts of `--hosts` and checks them. The runs of a series or campaign share the
// connections, so the runner logs in and sets up each host only once.

import { randomUUID } from "node:crypto";
import { isIPv4 } from "node:net";
import { Host } from "./host.ts";
import { probePort } from "./port_probe.ts";

const connected = new Map<string, Host>();

/** Runs `check` on all hosts concurrently. Rejects with one line for each host that fails. */
export async function checkEach<Item extends Pick<Host, "destination">, Result>(
  hosts: readonly Item[],
  check: (host: Item, index: number) => Promise<Result>,
): Promise<Result[]> {
  const ends = await Promise.allSettled(hosts.map(check));
  const problems = ends.flatMap((end, i) =>
    end.status === "rejected"
      ? [`Cannot use the host ${hosts[i]!.destination}: ${end.reason.message}`]
      : []
  );
  if (problems.length > 0) throw new Error(problems.join("\n"));
  return ends.map((end) => (end as PromiseFulfilledResult<Result>).value);
}

async function connect(destination: string, signal: AbortSignal | undefined): Promise<Host> {
  const known = connected.get(destination);
  // The agent may have timed out while the runner was busy, for example writing a large report.
  if (await known?.call("finish").then(() => true, () => false)) return known!;
  await known?.close();
  const host = await Host.connect(destination, signal);
  connected.set(destination, host);
  return host;
}

/** Connects to the hosts and starts their agents. Rejects with each host's unmet requirement. */
export async function connectHosts(
  destinations: readonly string[],
  signal?: AbortSignal,
): Promise<Host[]> {
  const wanted = destinations.map((destination) => ({ destination }));
  const hosts = await checkEach(wanted, ({ destination }) => connect(destination, signal));
  return await checkEach(hosts, (host) => {
    const { address } = host.facts;
    const first = hosts.find(({ facts }) => facts.address === address)!;
    const problem = !isIPv4(address)
      ? `ssh reached it at "${address}", but its node needs an IPv4 address (AddressFamily inet)`
      : first !== host
      ? `${first.destination} has the same address, ${address}, but each node needs its own`
      : undefined;
    return problem === undefined ? Promise.resolve(host) : Promise.reject(new Error(problem));
  });
}

/** Closes all connections, and waits until the hosts have cleaned up. */
export async function closeHosts(): Promise<void> {
  await Promise.all([...connected.values()].map((host) => host.close()));
  connected.clear();
}

/** Returns the reason why the links between `hosts` cannot be cut, or undefined if they can. */
export function findLinkObstacle(hosts: readonly Host[]): string | undefined {
  const own = Deno.networkInterfaces().map(({ address }) => address);
  const obstacles = hosts.flatMap(({ destination, facts: { address, filterObstacle } }) =>
    own.includes(address)
      ? [`${destination} is the runner's own machine, so a partition would cut the clients off too`]
      : filterObstacle === undefined
      ? []
      : [`${destination} ${filterObstacle}`]
  );
  return obstacles.join("; ") || undefined;
}

/**
 * Checks that the nodes' ports are free, that the runner reaches the first of them, and that the
 * hosts reach them all.
 *
 * @returns the addresses from which the runner's packets arrive, and those of each host
 */
export async function checkPorts(
  hosts: readonly Host[],
  ports: readonly number[],
): Promise<{ readonly ofRunner: string[]; readonly ofHosts: string[][] }> {
  const token = randomUUID();
  const explain = (what: string) => (cause: Error): never => {
    throw new Error(`${what} (${cause.message}): check its firewall and routes`);
  };
  await checkEach(hosts, (host) => host.call("listen", host.facts.address, ports, token));
  const ofRunner: string[] = [];
  const ofHosts = await checkEach(hosts, async (host) => {
    const { address } = host.facts;
    const source = await probePort(address, ports[0]!, token)
      .catch(explain(`the runner cannot reach it at ${address}:${ports[0]}`));
    ofRunner.push(source);
    const seen = hosts.filter((other) => other !== host).flatMap(({ destination, facts }) =>
      ports.map((port) =>
        host.call("probe", facts.address, port, token)
          .catch(explain(`it cannot reach ${destination} at ${facts.address}:${port}`))
      )
    );
    return [...new Set([address, ...await Promise.all(seen)])];
  });
  await checkEach(hosts, (host) => host.call("listen", "", [], ""));
  return { ofRunner, ofHosts };
}
