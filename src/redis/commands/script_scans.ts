// SCAN, KEYS, DBSIZE and RANDOMKEY inside a script or a transaction. It is suspended while the
// partitions are read, so it is always a long request.
//
// Every page joins the script's read set (`speculation/listing.ts`). The result reflects the keys
// that the script itself has created and deleted.

import { Cost } from "../../redis_data/budget.ts";
import { belongsToDatabase, prefixOfDatabase } from "../../redis_data/databases.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import { forEachInSteps, type Steps } from "../../redis_data/steps.ts";
import type { Key } from "../../store/types.ts";
import { commandErrorReply } from "../replies.ts";
import type { SpeculativeTxn } from "../speculation/speculative_txn.ts";
import type { Command } from "./command.ts";
import {
  dbsize,
  type ListingCall as Call,
  listKeys,
  listMatching,
  randomkey,
  scan,
} from "./keyspace.ts";

/**
 * Number of keys among which RANDOMKEY chooses after it has met one that the script has deleted.
 */
const RANDOM_PAGE_KEYS = 1000;

type Handler = (call: Call, txn: SpeculativeTxn) => Promise<Reply>;

const LISTINGS: ReadonlyMap<string, Handler> = new Map<string, Handler>([
  ["scan", scanInScript],
  ["keys", keysInScript],
  ["dbsize", dbsizeInScript],
  ["randomkey", randomkeyInScript],
]);

export function listsKeys({ name }: Command): boolean {
  return LISTINGS.has(name);
}

/**
 * Executes a command that `listsKeys` for a script. A failed read aborts the script. Throws
 * `Reroute` in a first attempt.
 */
export function listKeysInScript(call: Call, txn: SpeculativeTxn): Promise<Reply> {
  // A first attempt ends here: it cannot wait, and `rest` throws.
  if (!txn.slices.mayYield) void txn.slices.rest();
  return LISTINGS.get(call.words[0])!({ ...call, listing: txn.listing }, txn)
    .catch(commandErrorReply);
}

/** Applies the script's deletions to stored names. The last page also gets its creations. */
function applyOwnWrites(
  call: Call,
  txn: SpeculativeTxn,
  stored: readonly Key[],
  isLastPage: boolean,
): Key[] | Promise<Key[]> {
  return txn.slices.run(function* (): Steps<Key[]> {
    const prefix = prefixOfDatabase(call.database);
    const created = new Set(isLastPage ? listMatching(call, txn.createdRecords()) : []);
    const kept: Key[] = [];
    yield* forEachInSteps(stored, (name) => {
      if (!created.has(name) && !txn.isDeleted(prefix + name)) kept.push(name);
    }, Cost.hashedMember);
    return kept.concat([...created]);
  });
}

async function scanInScript(call: Call, txn: SpeculativeTxn): Promise<Reply> {
  const [cursor, stored] = await txn.slices.wait(() => scan(call));
  return [cursor, await applyOwnWrites(call, txn, stored, cursor === "0")];
}

async function keysInScript(call: Call, txn: SpeculativeTxn): Promise<Key[]> {
  return await applyOwnWrites(call, txn, await txn.slices.wait(() => listKeys(call)), true);
}

async function dbsizeInScript(call: Call, txn: SpeculativeTxn): Promise<Reply> {
  const { database, listing } = call;
  const countStored = () => dbsize(call);
  const storedCount = await txn.slices.wait(() =>
    listing?.countDatabase(database, countStored) ?? countStored()
  );
  const count = (keys: readonly Key[]) =>
    keys.filter((key) => belongsToDatabase(database, key)).length;
  return await txn.slices.run(() => {
    const createdCount = count(txn.createdRecords().map(({ key }) => key));
    return Math.max(0, storedCount - count(txn.listDeletedKeys())) + createdCount;
  });
}

/** Picks a stored key that the script has not deleted, or else a key that it has created. */
async function randomkeyInScript(call: Call, txn: SpeculativeTxn): Promise<Reply> {
  const { slices } = txn;
  const picked = await slices.wait(() => randomkey(call));
  const listing = { ...call, words: ["keys", "*"] };
  let names = await applyOwnWrites(listing, txn, picked === null ? [] : [picked], false);
  for (let cursor: string | undefined; names.length === 0 && cursor !== "0";) {
    const words = ["scan", cursor ?? "0", "count", String(RANDOM_PAGE_KEYS)];
    const [next, stored] = await slices.wait(() => scan({ ...call, words }));
    names = await applyOwnWrites(listing, txn, stored, (cursor = next) === "0");
  }
  return names.length === 0 ? null : names[call.context.random.int(names.length)];
}
