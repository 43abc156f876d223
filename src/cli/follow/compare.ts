// Compares single keys of two clusters through the SDK, which works with every release.

import { createHash } from "node:crypto";
import { latin1FromBytes } from "../../base/bytes.ts";
import { FOLLOW_DIFFERENCES_MAX, FOLLOW_TTL_TOLERANCE_MS } from "../../base/limits.ts";
import { isLocalKey } from "../../base/lock_keys.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import { type Entry, type Key, type Kv, PontoonError } from "../../client/mod.ts";

/** Clients of both clusters. */
export interface Clients {
  readonly source: Kv;
  readonly target: Kv;
  readonly signal: AbortSignal;
}

/** Returns whether a collection has the same items in both clusters, or is absent from both. */
export async function isSameCollection(clients: Clients, key: Key): Promise<boolean> {
  const { source, target, signal } = clients;
  const hashItems = async (kv: Kv) => {
    const hash = createHash("sha256");
    for await (const page of kv.items<unknown>(key, { json: "text", signal })) {
      hash.update(`${page.contentType}\n${toText(page.value)}\n`);
    }
    return hash.digest("hex");
  };
  try {
    const [expected, found] = await Promise.all([hashItems(source), hashItems(target)]);
    return expected === found;
  } catch (error) {
    // A list has changed between two pages.
    if (error instanceof PontoonError && error.code === "condition-failed") return false;
    throw error;
  }
}

function toText(value: unknown): string {
  return value instanceof Uint8Array ? latin1FromBytes(value) : String(value);
}

/**
 * Returns the keys that differ between the clusters, although the source has not changed them since
 * the watch cursor. The list is incomplete if it is long.
 */
export async function findUnexplainedKeys(
  clients: Clients,
  cursor: string,
  readHeads: () => Promise<ReadonlyMap<number, number>>,
): Promise<string[]> {
  const { source, signal } = clients;
  const keys = new Set<string>();
  for await (const key of findDifferences(clients)) {
    if (keys.add(key).size > FOLLOW_DIFFERENCES_MAX) return [...keys];
  }
  // The changes are read last, so that they include those made during the comparison.
  const heads = await readHeads();
  for (let after = cursor; keys.size > 0;) {
    const polled = await source.changes({ prefix: "" }, { after, json: "text", signal })
      .catch((error) => {
        if (error?.code !== "history-gone") throw error;
      });
    if (polled === undefined) break;
    for (const { key } of polled.changes) keys.delete(latin1OfKey(key));
    if (
      polled.changes.every(({ key, revision }) => revision > heads.get(source.partitionOf(key))!)
    ) break;
    after = polled.cursor;
  }
  return [...keys];
}

/** Yields the keys that differ, by a merge join of both clusters' listings. */
async function* findDifferences(clients: Clients): AsyncGenerator<string, void> {
  const { signal } = clients;
  async function* list(kv: Kv) {
    for await (const entry of kv.list({}, { json: "text", signal })) {
      const name = latin1OfKey(entry.key);
      if (!isLocalKey(name)) yield { name, entry };
    }
  }
  const [source, target] = [list(clients.source), list(clients.target)];
  const next = async (from: typeof source) => (await from.next()).value || undefined;
  let [expected, found] = [await next(source), await next(target)];
  while (expected !== undefined || found !== undefined) {
    if (found === undefined || expected !== undefined && expected.name < found.name) {
      // The copy of a leased key expires, because renewals are not changes.
      if (expected!.entry.ttlMs === undefined) yield expected!.name;
      expected = await next(source);
    } else if (expected === undefined || found.name < expected.name) {
      if ((found.entry.ttlMs ?? Infinity) > FOLLOW_TTL_TOLERANCE_MS) yield found.name;
      found = await next(target);
    } else {
      if (!await isSameEntry(clients, expected.entry, found.entry)) yield found.name;
      [expected, found] = [await next(source), await next(target)];
    }
  }
}

async function isSameEntry(clients: Clients, a: Entry<unknown>, b: Entry<unknown>) {
  if (a.contentType !== b.contentType) return false;
  if ((a.ttlMs === undefined) !== (b.ttlMs === undefined)) return false;
  if (a.long || b.long) return await isSameCollection(clients, a.key);
  // Versions that followed a watch cursor changed the white space between JSON tokens.
  const normalize = ({ value, contentType = "" }: Entry<unknown>) =>
    /json/i.test(contentType)
      ? toText(value).replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, "$1")
      : toText(value);
  return toText(a.value) === toText(b.value) || normalize(a) === normalize(b);
}
