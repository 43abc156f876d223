// Benchmarks large Redis collections. Compares their command throughput with collections of 1,000
// members, and reports the memory per member. Then compares their snapshot load and replica move
// times with those of plain keys.

import { Redis } from "ioredis";
import { residentBytes, TestCluster } from "../support/cluster.ts";
import { measureSnapshotTransfer } from "./support/snapshot_transfer.ts";
import { alternateRounds, closedLoop } from "./support/measure.ts";
import { partsAndFlags } from "./support/flags.ts";
import { printTable, writeJson } from "./support/report.ts";

const FEW = 1_000;
const IN_FLIGHT = 50;
const ROUNDS = 3;
/** Members per command and commands per pipeline while a collection is filled. */
const ADDED = 200;
const PIPELINE = 20;

type Words = (string | number)[];

interface Kind {
  /** Returns the arguments that add member `i`. */
  fill(i: number): Words;
  /** Whether a command can add only one member, as for streams. */
  readonly addsOne?: boolean;
  readonly commands: Readonly<Record<string, (count: number) => Words>>;
}

const any = (count: number) => Math.floor(Math.random() * count);

/**
 * Workloads by collection type. The functions return the arguments after the command name and key.
 */
const KINDS: Readonly<Record<string, { readonly name: string } & Kind>> = {
  zset: {
    name: "ZADD",
    fill: (i) => [i * 7 % 1_000_003, `member:${i}`],
    commands: {
      ZADD: (count) => [any(1_000_003), `member:${any(count)}`],
      ZRANK: (count) => [`member:${any(count)}`],
      ZSCORE: (count) => [`member:${any(count)}`],
      ZRANGE: (count) => [count / 2, count / 2 + 9],
    },
  },
  hash: {
    name: "HSET",
    fill: (i) => [`field:${i}`, `value ${i}`],
    commands: {
      HSET: (count) => [`field:${any(count)}`, "changed"],
      HGET: (count) => [`field:${any(count)}`],
    },
  },
  list: {
    name: "RPUSH",
    fill: (i) => [`value ${i}`],
    commands: {
      RPUSH: () => ["new"],
      LPOP: () => [],
      LINDEX: (count) => [any(count / 2)],
    },
  },
  set: {
    name: "SADD",
    fill: (i) => [`member:${i}`],
    commands: {
      // Always add a new member, because adding an existing one writes nothing.
      SADD: () => [`member:${any(1e12)}`],
      SISMEMBER: (count) => [`member:${any(count)}`],
    },
  },
  stream: {
    name: "XADD",
    fill: (i) => ["*", "temperature", i],
    addsOne: true,
    commands: {
      XADD: (count) => ["MAXLEN", "~", count, "*", "temperature", 1],
      XRANGE: () => ["-", "+", "COUNT", 10],
    },
  },
};

/** Adds `count` members to `key`. Without a key, the members are written as top-level keys. */
async function fill(
  redis: Redis,
  key: string | undefined,
  kind: Pick<Kind, "fill" | "addsOne"> & { readonly name: string },
  count: number,
): Promise<void> {
  const added = kind.addsOne ? 1 : ADDED;
  for (let i = 0; i < count;) {
    const pipeline = redis.pipeline();
    for (let n = 0; n < PIPELINE * (kind.addsOne ? ADDED : 1) && i < count; n++) {
      const words: Words = key === undefined ? [] : [key];
      for (const end = Math.min(count, i + added); i < end; i++) words.push(...kind.fill(i));
      pipeline.call(kind.name, ...words);
    }
    for (const [error] of await pipeline.exec() ?? []) if (error) throw error;
  }
}

async function measureCommands(
  kinds: readonly string[],
  many: number,
  nodes: number,
  seconds: number,
): Promise<Record<string, unknown>[]> {
  await using cluster = TestCluster.start({ nodes, partitions: 1, redis: true });
  await cluster.ready(60_000);
  const leader = await cluster.leaderOf("any");
  const redis = new Redis(leader.redis.plain);
  const rows: Record<string, unknown>[] = [];
  for (const kind of kinds) {
    const how = KINDS[kind];
    await fill(redis, `${kind} ${FEW}`, how, FEW);
    const before = residentBytes(leader.process!.pid);
    await fill(redis, `${kind} ${many}`, how, many);
    const resident = (residentBytes(leader.process!.pid) - before) / many;
    const own = Number(await redis.call("MEMORY", "USAGE", `${kind} ${many}`)) / many;
    for (const [name, words] of Object.entries(how.commands)) {
      const rate = (count: number) => async () => {
        const call = () => redis.call(name, `${kind} ${count}`, ...words(count));
        return (await closedLoop(IN_FLIGHT, seconds, call)).perSecond;
      };
      const rates = await alternateRounds(ROUNDS, { few: rate(FEW), many: rate(many) });
      const best = { few: Math.max(...rates.few), many: Math.max(...rates.many) };
      rows.push({
        kind,
        command: name,
        [`${FEW}, 1/s`]: Math.round(best.few),
        [`${many}, 1/s`]: Math.round(best.many),
        ratio: (best.many / best.few).toFixed(2),
        "bytes a member": own.toFixed(0),
        "resident": resident.toFixed(0),
      });
    }
  }
  redis.disconnect();
  return rows;
}

const HELP = `Usage: deno task bench structures [PART…] [options]

  zset, hash, list, set, stream   commands on collections of that type
  carrying                        restart from a snapshot, and replication to a new node
By default, all parts run.

  --members N   size of a large collection [1000000]
  --nodes N     cluster size for the command benchmarks [3]
  --seconds N   duration of one measurement [1]`;

const { parts, members, nodes, seconds } = partsAndFlags(
  HELP,
  [...Object.keys(KINDS), "carrying"],
  { members: 1_000_000, nodes: 3, seconds: 1 },
);
const kinds = parts.filter((part) => part in KINDS);
const rows = kinds.length > 0 ? await measureCommands(kinds, members, nodes, seconds) : [];
printTable(rows);
if (parts.includes("carrying")) {
  const plain = { name: "MSET", fill: (i: number) => [`key:${i}`, `value ${i}`] };
  const carried = await measureSnapshotTransfer({
    nothing: () => Promise.resolve(),
    "plain keys": (redis) => fill(redis, undefined, plain, members),
    "a sorted set": (redis) => fill(redis, "sorted set", KINDS.zset, members),
    "a hash": (redis) => fill(redis, "hash", KINDS.hash, members),
  });
  printTable(carried);
  rows.push(...carried);
}
writeJson("structures", rows);
