// Selects the kind of server that a port reports to a connection. The standalone port serves
// every key, but reports a cluster, so that cluster-aware clients can start from it.
//
// StackExchange.Redis has no option to ignore a cluster, and would then reject other databases and
// commands on several slots. Its handshake identifies it:
//
// - A data connection names the library, or queries `replica-read-only` and then the masters.
// - A Sentinel connection sends neither CLIENT nor CONFIG. It queries the masters, and then needs
//   INFO to report a sentinel.

import type { Client } from "./client.ts";

/** The library's part of its default client name, and of its `lib-name`. */
const STACK_EXCHANGE = /(?:^|\()SE\.Redis/;
const READ_ONLY_SETTING = /^(?:replica|slave)-read-only$/;

/** Records the connection's name, or the `lib-name` of CLIENT SETINFO. */
export function noteName(client: Client, name: string): void {
  if (STACK_EXCHANGE.test(name)) client.handshake = "standalone";
  else if (client.handshake === "anonymous") client.handshake = "named";
}

/** Records the pattern of CONFIG GET. */
export function noteSettingQuery(client: Client, pattern: string): void {
  if (client.handshake === "standalone" || !READ_ONLY_SETTING.test(pattern)) return;
  client.handshake = "probing";
}

/** Records SENTINEL MASTERS. */
export function noteMastersQuery(client: Client): void {
  if (client.handshake === "anonymous") client.handshake = "sentinel";
  else if (client.handshake === "probing") client.handshake = "standalone";
}

/** Returns whether the client would mistake this port for a cluster or a sentinel. */
export function needsStandalone({ handshake, isClusterMode }: Client): boolean {
  return handshake === "standalone" && !isClusterMode;
}

/**
 * Returns the mode that the server reports. A Redis cluster has only database 0, so a tool that
 * found a cluster would leave the database that it has selected. A sentinel serves CLUSTER too.
 */
export function reportMode(
  { client, database }: { readonly client: Client; readonly database: number },
): "cluster" | "standalone" | "sentinel" {
  if (database !== 0 || needsStandalone(client)) return "standalone";
  return client.handshake === "sentinel" ? "sentinel" : "cluster";
}
