// Lists, closes and unblocks the connections of all nodes, by scatter-gather. Each node applies the
// caller's filter and rights to its own connections. A node that does not respond promptly is left
// out. On the cluster-mode port, a caller reaches only its own node, as in Redis Cluster.

import { REDIS_CLIENT_LIST_SIZE_BYTES_MAX } from "../base/limits.ts";
import type { Clock, Random } from "../platform/ports.ts";
import { ErrorReply, NULL_ARRAY } from "../redis_data/resp/reply.ts";
import { encodeUserName } from "./access.ts";
import type { Client } from "./client.ts";
import type { PeerQueries } from "./peer_queries.ts";

/** Length at which the names in a list for another node are cut, so that all connections fit. */
const REMOTE_NAME_LENGTH_MAX = 512;

const UNBLOCKED = new ErrorReply("UNBLOCKED client unblocked via CLIENT UNBLOCK");

/** One condition on a connection. Sent as JSON: do not rename the kinds. */
export type ClientFilter =
  | readonly [kind: "ids", ids: readonly number[]]
  | readonly [kind: "addr" | "laddr" | "user" | "type", value: string];

/** Sent as JSON: do not rename the properties or the actions. */
interface ClientQuery {
  readonly clients: "list" | "kill" | "unblock" | "unblock-with-error";
  readonly filters: readonly ClientFilter[];
}

export interface ClientDirectoryOptions {
  readonly clock: Clock;
  readonly peers: PeerQueries;
  /** Iterates over the clients that are connected to this node. */
  clients(): IteratorObject<Client>;
}

/**
 * Returns the ID of a process's first connection. The others count up from it. It is drawn from 2^52
 * numbers, so that IDs differ between nodes and restarts without coordination, and fit in a double.
 */
export function drawFirstClientId(random: Random): number {
  return 2 ** 32 + random.int(2 ** 26) * 2 ** 26 + random.int(2 ** 26);
}

export class ClientDirectory {
  readonly #options: ClientDirectoryOptions;

  constructor(options: ClientDirectoryOptions) {
    this.#options = options;
    options.peers.on("clients", (query: ClientQuery) => this.#execute(query, undefined));
  }

  /** Returns the text of CLIENT LIST. */
  async list(caller: Client, filters: readonly ClientFilter[]): Promise<string> {
    return (await this.#executeEverywhere(caller, "list", filters)).join("");
  }

  /** Closes the matching connections, and returns their number. */
  async kill(caller: Client, filters: readonly ClientFilter[], skipsMe: boolean): Promise<number> {
    const counts = await this.#executeEverywhere(caller, "kill", filters);
    const isMeant = !skipsMe && filters.every((filter) => compileFilter(filter)(caller));
    // The caller receives its reply before it is disconnected.
    if (isMeant) caller.isLeaving = true;
    return counts.reduce((sum: number, count) => sum + Number(count), isMeant ? 1 : 0);
  }

  /** Closes the connection from an address, preferably on this node. Returns false if none is. */
  async killAt(caller: Client, address: string): Promise<boolean> {
    const filters = restrict(caller, [["addr", address]]).map(compileFilter);
    const own = this.#options.clients().find((client) =>
      filters.every((matches) => matches(client))
    );
    return await this.kill(caller, [own ? ["ids", [own.id]] : ["addr", address]], false) > 0;
  }

  /** Ends the blocking command of a connection. Returns false if there is none. */
  async unblock(caller: Client, id: number, withError: boolean): Promise<boolean> {
    const action = withError ? "unblock-with-error" : "unblock";
    return (await this.#executeEverywhere(caller, action, [["ids", [id]]])).includes(1);
  }

  async #executeEverywhere(
    caller: Client,
    action: ClientQuery["clients"],
    given: readonly ClientFilter[],
  ): Promise<readonly (string | number | undefined)[]> {
    const { clock, peers } = this.#options;
    const filters = restrict(caller, given);
    const query: ClientQuery = { clients: action, filters };
    const here = this.#execute(query, caller);
    // Only one node can have an ID, so its response settles the query.
    const namesOne = filters.some(([kind, value]) => kind === "ids" && value.length === 1);
    if (caller.isClusterMode || namesOne && here !== undefined) return [here].filter(isPresent);
    const elsewhere = await peers.gatherBriefly<string | number>(query, clock, () => namesOne);
    return [here, ...elsewhere].filter(isPresent);
  }

  /**
   * Applies a query to this node's connections. Returns their lines or the number affected, or
   * undefined if none matches. `caller` is undefined for another node's query.
   */
  #execute(query: ClientQuery, caller: Client | undefined): string | number | undefined {
    const conditions = query.filters.map(compileFilter);
    const found = this.#options.clients()
      .filter((client) => conditions.every((matches) => matches(client))).toArray();
    if (found.length === 0) return undefined;
    if (query.clients === "list") return this.#describeAll(found, caller === undefined);
    if (query.clients === "kill") {
      const others = found.filter((client) => client !== caller);
      for (const { line } of others) line.close();
      return others.length;
    }
    const waits = found.flatMap(({ endWait }) => endWait ?? []);
    for (const end of waits) end(query.clients === "unblock" ? NULL_ARRAY : UNBLOCKED);
    return waits.length;
  }

  #describeAll(clients: readonly Client[], isRemote: boolean): string {
    const nowMs = this.#options.clock.monotonicMs();
    const nameLengthMax = isRemote ? REMOTE_NAME_LENGTH_MAX : Infinity;
    let text = "";
    for (const client of clients) {
      text += describeClient(client, nowMs, { nameLengthMax });
      if (isRemote && text.length > REDIS_CLIENT_LIST_SIZE_BYTES_MAX) break;
    }
    return text;
  }
}

/** Adds the caller's rights to filters. Only an administrator of all keys reaches other tokens. */
function restrict(
  { principal }: Client,
  filters: readonly ClientFilter[],
): readonly ClientFilter[] {
  if (principal === undefined) return filters;
  if (principal.roles.has("admin") && principal.prefixes === undefined) return filters;
  return [...filters, ["user", encodeUserName(principal)]];
}

function isPresent(response: unknown): boolean {
  return response !== undefined;
}

function compileFilter([kind, value]: ClientFilter): (client: Client) => boolean {
  switch (kind) {
    case "ids": {
      const ids = new Set(value);
      return ({ id }) => ids.has(id);
    }
    case "addr":
      return ({ remote }) => remote === value;
    case "laddr":
      return ({ local }) => local === value;
    case "user":
      return (client) => findUserName(client) === value;
    case "type":
      return ({ isSubscribed }) => value === (isSubscribed ? "pubsub" : "normal");
  }
}

function findUserName({ principal }: Client): string {
  return principal === undefined ? "default" : encodeUserName(principal);
}

function formatFlags(client: Client): string {
  const { transaction, endWait, tracked } = client;
  const flags = [
    client.isMonitoring && "O",
    client.isSubscribed && "P",
    transaction !== undefined && "x",
    endWait !== undefined && "b",
    tracked !== undefined && "t",
    tracked?.isRedirectBroken && "R",
    tracked?.options.prefixes !== undefined && "B",
  ];
  return flags.filter(Boolean).join("") || "N";
}

/**
 * Returns the ID of the client that receives the invalidations: 0 without a redirect, -1 without
 * tracking.
 */
export function findRedirectId({ tracked }: Client): number {
  return tracked === undefined ? -1 : tracked.options.redirect ?? 0;
}

/**
 * Formats one line of CLIENT LIST. Fields that Pontoon does not measure are 0, because libraries
 * expect all of them.
 */
export function describeClient(
  client: Client,
  nowMs: number,
  { database = client.database, nameLengthMax = Infinity } = {},
): string {
  const { id, remote, local, name, transaction, lastCommand, listening, resp } = client;
  const secondsSince = (thenMs: number) => Math.floor((nowMs - thenMs) / 1000);
  const fields: Record<string, string | number> = {
    id,
    addr: remote,
    laddr: local,
    fd: id % 2 ** 31,
    name: name.slice(0, nameLengthMax),
    age: secondsSince(client.connectedMs),
    idle: secondsSince(client.lastUsedMs),
    flags: formatFlags(client),
    db: database,
    sub: listening.channel.size,
    psub: listening.pattern.size,
    ssub: listening.shard.size,
    multi: transaction?.queued.length ?? -1,
    qbuf: 0,
    "qbuf-free": 0,
    "argv-mem": 0,
    "multi-mem": transaction?.sizeBytes ?? 0,
    rbs: 0,
    rbp: 0,
    obl: 0,
    oll: 0,
    omem: 0,
    "tot-mem": 0,
    events: "r",
    cmd: lastCommand,
    user: findUserName(client),
    redir: findRedirectId(client),
    resp,
    "lib-name": client.libraryName.slice(0, nameLengthMax),
    "lib-ver": client.libraryVersion.slice(0, nameLengthMax),
  };
  return `${Object.entries(fields).map(([field, value]) => `${field}=${value}`).join(" ")}\n`;
}
