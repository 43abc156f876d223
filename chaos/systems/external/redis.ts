// Helpers shared by the Redis systems: locating the Redis or Valkey binary, and querying a server.

import { split } from "../network_layout.ts";
import { type ExternalNodes, findProgram } from "./external_system.ts";

const SERVERS = ["valkey-server", "redis-server"];
/** A shell word for the server's path, which is resolved on the node's own machine. */
const SERVER = `"$(${SERVERS.map((name) => `command -v ${name}`).join(" || ")})"`;
const ASK_TIMEOUT_MS = 1000;

/** Returns the path of the server binary, if one is installed. */
export function server(): string | undefined {
  return findProgram(SERVERS);
}

export function redisUnavailableReason(): string | undefined {
  return server() === undefined
    ? "needs valkey-server or redis-server (apt-get install redis-server)"
    : undefined;
}

/**
 * Returns a command that runs two servers, given their configuration files, as one node. `more`
 * holds extra arguments for the second server.
 */
export function twoServers(first: string, second: string, ...more: string[]) {
  const script = `${SERVER} "$0" & exec ${SERVER} "$@"`;
  return { program: "/bin/sh", args: ["-c", script, first, second, ...more] };
}

/** Sends one command to the server at `address`. Rejects after `ASK_TIMEOUT_MS`. */
export async function sendCommand(
  address: string,
  command: string,
  ...args: string[]
): Promise<unknown> {
  const { Redis } = await import("ioredis");
  const client = new Redis({
    ...split(address),
    lazyConnect: true,
    enableReadyCheck: false,
    connectTimeout: ASK_TIMEOUT_MS,
    commandTimeout: ASK_TIMEOUT_MS,
    retryStrategy: () => null,
  });
  client.on("error", () => {}); // the command reports the error
  try {
    await client.connect();
    return await client.call(command, ...args);
  } finally {
    client.disconnect();
  }
}

/** Returns whether the server is a master, or a replica whose link to its master is up. */
export async function isLinked(address: string): Promise<boolean> {
  const text = await sendCommand(address, "INFO", "replication").catch(() => "");
  return /role:master|master_link_status:up/.test(String(text));
}

/** Returns the server's wall-clock time in milliseconds. */
export async function readClock(address: string): Promise<number> {
  const [seconds, micros] = await sendCommand(address, "TIME") as string[];
  return Number(seconds) * 1000 + Number(micros) / 1000;
}

export const redisVersions: ExternalNodes["versions"] = async (run) => {
  const text = await run({ program: "/bin/sh", args: ["-c", `${SERVER} --version`] })
    .catch((cause) => Promise.reject(new Error(`Cannot run ${SERVERS.join(" or ")}`, { cause })));
  const server = /v=(\S+)/.exec(text)?.[1] ?? text.trim();
  return { program: /valkey/i.test(text) ? "Valkey" : "Redis", server };
};

/** Returns the line of a configuration that sets the data directory, whose path may have spaces. */
export function formatDirSetting(dir: string): string {
  return `dir ${JSON.stringify(dir)}`;
}

/** Returns the number of replicas that form a majority together with the master. */
export function majorityReplicas(nodes: number): number {
  return Math.floor(nodes / 2);
}
