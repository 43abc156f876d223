// Rounds whose requests are large enough that the frontend must split them or work in several
// steps. The replies must be the same as without the limit.

import { COLLECTION_JSON_SIZE_BYTES_MAX } from "../../../../../src/base/limits.ts";
import type { Round } from "./round.ts";
import { times } from "../../../../support/arrays.ts";

/** Number of keys that exceeds each small value of `READ_RECORDS_MAX`. */
const READ_KEYS = 26;
/** Number of links that exceeds each small value of `REDIS_READ_ROUNDS_MAX`. */
const CHAIN_LINKS = 5;
const SET_MEMBERS = 12;
const FOLLOW_CHAIN = "local key = KEYS[1] " +
  "for i = 1, tonumber(ARGV[1]) do key = redis.call('GET', key) end return key";

/** Reads many keys of one partition in a pipeline, in one command and in a transaction. */
export async function checkManyReads(round: Round): Promise<void> {
  const session = await round.connect();
  const keys = times(READ_KEYS, (i) => `{${round.name}}${i}`);
  const isSet = (i: number) => i % 6 === 1;
  const values = keys.map((key, i) => isSet(i) ? key : null);
  const stored = keys.filter((_, i) => isSet(i));
  await session.expect([["MSET", ...stored.flatMap((key) => [key, key])], "OK"]);
  await session.expect(...keys.map((key, i) => [`GET ${key}`, values[i]] as const));
  await session.expect([["MGET", ...keys], values]);
  const queued = keys.map((key) => [`GET ${key}`, "QUEUED"] as const);
  await session.expect(["MULTI", "OK"], ...queued, ["EXEC", values]);
  await session.expect([["DEL", ...stored], stored.length]);
}

/** Lists the pending entries of a consumer group, from a random entry on. */
export async function checkPendingEntries(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const session = await round.connect();
  const ids = times(6, (i) => `${i + 1}-0`);
  await session.expect(
    [`XGROUP CREATE ${name} g 0 MKSTREAM`, "OK"],
    ...ids.map((id) => [`XADD ${name} ${id} f v`, id] as const),
  );
  await session.call(`XREADGROUP GROUP g c STREAMS ${name} >`);
  const listed = ids.slice(random.int(2), 5);
  const row = (id: string) => `${id},c,\\d+,1`;
  await session.expect(
    [`XPENDING ${name} g ${listed[0]} 5 10`, new RegExp(`^${listed.map(row).join()}$`)],
    [`DEL ${name}`, 1],
  );
}

/** Runs a script in which each value names the next key, so that each read reveals one more key. */
export async function checkKeyChain(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const session = await round.connect();
  const keys = times(CHAIN_LINKS, (i) => `${name}/${i}`);
  const values = [...keys.slice(1), "end"];
  await session.expect(...keys.map((key, i) => [`SET ${key} ${values[i]}`, "OK"] as const));
  // The unused keys make the script span partitions, so that no local replica can serve it.
  const declared = [keys[0], ...times(4, (i) => `${name}/unused${i}`)];
  for (const links of [1 + random.int(CHAIN_LINKS), CHAIN_LINKS]) {
    const request = ["EVAL", FOLLOW_CHAIN, `${declared.length}`, ...declared, `${links}`];
    await session.expect([request, values[links - 1]]);
  }
  await session.expect([["DEL", ...keys], keys.length]);
}

/**
 * Intersects sets of different partitions that are too large to be read as values. A node that has
 * a replica of only one set must fetch the items of the other.
 */
export async function checkSpreadCollections(round: Round): Promise<void> {
  const { name, isHealed, env: { nodes } } = round;
  // The sets are costly to write, and in a cluster of three every node has both.
  if (!isHealed || nodes.length <= 3) return;
  const session = await round.connect();
  // The slots of these tags are far apart.
  const keys = [`{a}${name}`, `{b}${name}`];
  // JSON takes six bytes for each zero, so a set exceeds the value size with few stored bytes.
  const padding = "\0".repeat(Math.ceil(COLLECTION_JSON_SIZE_BYTES_MAX / 6 / SET_MEMBERS));
  for (const [first, key] of keys.entries()) {
    for (let i = first; i < first + SET_MEMBERS; i++) {
      await session.expect([["SADD", key, i + padding], 1]);
    }
  }
  for (const node of nodes) {
    const reader = await round.connect({ node });
    await reader.expect([["SINTERCARD", "2", ...keys], SET_MEMBERS - 1]);
  }
  await session.expect([["DEL", ...keys], keys.length]);
}
