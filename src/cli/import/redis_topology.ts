// Discovers where a Redis deployment keeps its keys: the shards of a cluster, and the databases of
// a server. ACLs often deny `INFO`, so each question has a fallback. A part that cannot be
// discovered is reported, never assumed to be empty.

import { DATABASES } from "../../redis_data/databases.ts";
import type { Library } from "../../redis_data/libraries.ts";
import { type ParsedReply, ServerError } from "../../redis_data/resp/reply_parser.ts";
import { errorMessage } from "../exit.ts";
import { formatCount } from "../format.ts";
import { formatAddress, type RedisAddress, type RedisConnection } from "./redis_connection.ts";

const SLOTS = 16_384;
/** Number of databases that are probed if `INFO` is denied. Redis has 16 by default. */
const DATABASES_PROBED_MAX = 10_000;

/** Receives a sentence about data that the import cannot copy. */
export type ReportGap = (problem: string) => void;

/** The primaries of a Redis cluster. */
export interface Shards {
  /** The addresses of each primary, in the order in which to try them. */
  readonly primaries: readonly (readonly RedisAddress[])[];
  /** Canonical text of the slot assignment, which changes after resharding or a failover. */
  readonly assignment: string;
}

type SlotRange = [
  first: number,
  last: number,
  primary: [host: string | null, port: number, id?: string, metadata?: readonly string[]],
];

/**
 * Returns the ways to reach a shard. A cluster announces IP addresses by default, while
 * certificates usually have host names: the shard's own, or the one by which the user has named the
 * cluster.
 */
function listAddresses(
  seed: RedisAddress,
  shard: RedisAddress,
  metadata: readonly string[],
): RedisAddress[] {
  if (seed.tls === undefined) return [shard];
  const own = metadata.find((name, i) => i % 2 === 1 && metadata[i - 1] === "hostname" && name);
  const names = new Set([...own === undefined ? [] : [own], seed.hostname]);
  names.delete(shard.hostname);
  return [
    ...own === undefined ? [] : [{ ...shard, hostname: own }],
    shard,
    ...[...names].filter((name) => !/^[\d.]+$|:/.test(name)).map((serverName) => ({
      ...shard,
      serverName,
    })),
  ];
}

/** Returns the shards of the cluster that `seed` belongs to, or undefined if it is standalone. */
export async function findShards(
  seed: RedisConnection,
  report: ReportGap,
): Promise<Shards | undefined> {
  const [info, slots] = await seed.pipeline([["INFO"], ["CLUSTER", "SLOTS"]]);
  // A Pontoon node reports cluster mode but serves all keys.
  if (typeof info === "string" && /^(pontoon_version:|cluster_enabled:0)/m.test(info)) return;
  if (!Array.isArray(slots)) {
    const isCluster = typeof info === "string"
      ? /^cluster_enabled:1/m.test(info)
      : /cluster mode/.test(String(await seed.attempt("SELECT", "1")));
    await seed.attempt("SELECT", "0");
    if (isCluster) {
      report(`Only one node of a Redis cluster was read, because CLUSTER SLOTS failed: ${slots}`);
    }
    return undefined;
  }
  const primaries = new Map<string, RedisAddress[]>();
  const ranges = (slots as SlotRange[]).toSorted(([a], [b]) => a - b);
  const assignment = ranges.map(([first, last, [host, port, , metadata = []]]) => {
    // A node that does not know its own address leaves it empty.
    const hostname = !host || host === "?" ? seed.address.hostname : host;
    const address = { ...seed.address, hostname, port };
    primaries.set(formatAddress(address), listAddresses(seed.address, address, metadata));
    return `${first}-${last} ${formatAddress(address)}`;
  }).join();
  const missing = ranges.reduce((rest, [first, last]) => rest - (last - first + 1), SLOTS);
  if (missing > 0) report(`${formatCount(missing)} slots of the Redis cluster have no node`);
  return { primaries: [...primaries.values()], assignment };
}

/** Returns whether a shard is handing slots over, so that its keys may escape the scan. */
export async function isResharding(shard: RedisConnection): Promise<boolean> {
  return /\[\d+-[<>]-/.test(String(await shard.attempt("CLUSTER", "NODES")));
}

/** Returns a field of a reply that alternates names and values. */
function findField(reply: ParsedReply, name: string): ParsedReply {
  const fields = reply as ParsedReply[];
  return fields[fields.findIndex((field, i) => i % 2 === 0 && field === name) + 1];
}

/** Returns the server's function libraries. It reports those that this user may not read. */
export async function readLibraries(
  server: RedisConnection,
  report: ReportGap,
): Promise<Library[]> {
  const libraries = await server.attempt("FUNCTION", "LIST", "WITHCODE");
  if (!Array.isArray(libraries)) {
    if (/^number_of_libraries:[1-9]/m.test(String(await server.attempt("INFO", "memory")))) {
      report(`Redis functions were not copied: ${errorMessage(libraries)}`);
    }
    return [];
  }
  return libraries.map((library) => ({
    name: findField(library, "library_name") as string,
    code: findField(library, "library_code") as string,
    functions: (findField(library, "functions") as ParsedReply[]).map((own) => ({
      name: findField(own, "name") as string,
      description: findField(own, "description") as string | null,
      flags: findField(own, "flags") as string[],
    })),
  }));
}

/** A source database and its destination. */
export interface DatabaseCopy {
  readonly from: number;
  readonly to: number;
  /** Number of keys, or NaN if the server does not report it. */
  readonly keys: number;
}

/** Plans the copy of a server. A database in the address maps to 0; otherwise numbers are kept. */
export async function planDatabases(
  server: RedisConnection,
  report: ReportGap,
): Promise<DatabaseCopy[]> {
  const { database } = server.address;
  if (database !== undefined) {
    if (database !== 0) await server.run("SELECT", String(database));
    return [{ from: database, to: 0, keys: await countKeys(server) }];
  }
  const sizes = await readSizes(server) ?? await probeSizes(server, report);
  const copies: DatabaseCopy[] = [];
  for (const [from, keys] of sizes) {
    if (from < DATABASES) copies.push({ from, to: from, keys });
    else {
      report(
        `Database ${from} was skipped: only databases 0 to ${DATABASES - 1} are supported. ` +
          `To copy it into database 0, end the address with /${from}`,
      );
    }
  }
  return copies;
}

async function countKeys(server: RedisConnection): Promise<number> {
  return Number(await server.attempt("DBSIZE"));
}

/** Returns the key count of each non-empty database from `INFO`, or undefined if it lists none. */
async function readSizes(server: RedisConnection): Promise<Map<number, number> | undefined> {
  const lines = String(await server.attempt("INFO")).matchAll(/^db(\d+):keys=(\d+)/gm);
  const sizes = new Map(lines.map(([, number, keys]) => [Number(number), Number(keys)]));
  return sizes.size > 0 ? sizes : undefined;
}

/** Returns the key count of each non-empty database by selecting each in turn. */
async function probeSizes(
  server: RedisConnection,
  report: ReportGap,
): Promise<Map<number, number>> {
  const sizes = new Map([[0, await countKeys(server)]]);
  for (let number = 1; number <= DATABASES_PROBED_MAX; number++) {
    const selected = await server.attempt("SELECT", String(number));
    if (selected instanceof ServerError) {
      if (selected.message.startsWith("NOPERM")) {
        report(
          "Databases other than 0 cannot be listed: allow INFO or SELECT, or end the address with /0",
        );
      }
      break;
    }
    const keys = await countKeys(server);
    if (keys !== 0) sizes.set(number, keys);
  }
  await server.attempt("SELECT", "0");
  return sizes;
}
