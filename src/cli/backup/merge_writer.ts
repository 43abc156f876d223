// Writes the keys of `kv restore --merge` with optimistic concurrency control, so that it never
// replaces a key that is attached to a live lease. The copy would expire under the lease's holder.
//
// Attaching a key changes its revision. So a key that a partition's list of leased keys lacks is
// safe to replace for as long as it has a revision from before that list.

import { latin1OfKey } from "../../client/encoding/key.ts";
import type { Key, Kv } from "../../client/mod.ts";
import type { Revision } from "../../client/types.ts";
import { mendBrokenJson } from "../transfer/broken_json.ts";
import { bulkCallOptions, BulkWriter, type Change } from "../transfer/bulk_writer.ts";
import { forEachLimited } from "../transfer/concurrency.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { keyText, preferText } from "../format.ts";
import { readDump } from "../follow/dump.ts";
import { runTimedBatch } from "../transfer/shared_puts.ts";
import type { BackupSource } from "./source.ts";

/** Number of keys that are replaced in transactions at the same time. */
const TRANSACT_CONCURRENCY = 32;
/** Number of times that the replacement of a large collection may lose against its writers. */
const CHANGE_ATTEMPTS_MAX = 50;

interface KeyState {
  readonly revision: Revision;
  readonly ttlMs?: number | undefined;
}

/** The leased keys of a partition. */
interface LeasedKeys {
  readonly applied: number;
  readonly keys: ReadonlySet<string>;
}

/** A change, and the revision of the key that it would replace. */
interface Replacement {
  readonly change: Change;
  readonly revision: Revision;
}

export class MergeWriter {
  /** Number of keys that were written. */
  made = 0;
  /** Number of keys that were kept, because they are or may be leased. */
  skipped = 0;
  readonly #kv: Kv;
  readonly #context: Context;
  readonly #source: BackupSource;
  readonly #creations: BulkWriter;
  /** Latest list of each partition. It is undefined if the token or the node cannot provide one. */
  readonly #lists = new Map<number, Promise<LeasedKeys | undefined>>();

  constructor(kv: Kv, context: Context, source: BackupSource) {
    this.#kv = kv;
    this.#context = context;
    this.#source = source;
    this.#creations = new BulkWriter(kv, context, mendBrokenJson(context));
  }

  /** Buffers a put whose approximate size is `sizeBytes`. */
  add(change: Change, sizeBytes: number): void {
    this.#creations.add({ ...change, ifRevision: 0 }, sizeBytes);
  }

  get isFull(): boolean {
    return this.#creations.isFull;
  }

  /** Sends the buffered puts. More may be added concurrently. Throws as `BulkWriter` does. */
  async flush(): Promise<void> {
    const existing = await this.#send(this.#creations);
    const replacements = new BulkWriter(this.#kv, this.#context);
    const doubtful: Change[] = [];
    for (const { change, revision } of existing) {
      const isLeased = await this.#isLeased(change.key, revision);
      if (isLeased === undefined) doubtful.push(change);
      else if (isLeased) this.skipped++;
      else replacements.add({ ...change, ifRevision: revision }, 0);
    }
    for (const { change } of await this.#send(replacements)) doubtful.push(change);
    await forEachLimited(doubtful, TRANSACT_CONCURRENCY, async (change) => {
      // An interactive transaction can give the key only a TTL, so it is the last resort.
      const isChanged = change.wallDeadlineMs ? await this.#tryChange(change) : undefined;
      if (isChanged ?? await this.#transact(change)) this.made++;
      else this.skipped++;
    });
  }

  /** Returns what a merge would do with a key now, and writes nothing. */
  async predict(key: Key): Promise<"created" | "overwritten" | "kept"> {
    const { revision, mayBeLeased } = await this.#inspect(key);
    return revision === 0 ? "created" : mayBeLeased ? "kept" : "overwritten";
  }

  /** Returns the state of a key, however large its value is. */
  async #inspect(key: Key): Promise<{ revision: Revision; mayBeLeased: boolean }> {
    const options = { ...bulkCallOptions(this.#context), json: "text", pageSize: 1 } as const;
    const { value: page } = await this.#kv.items(key, options).next();
    return {
      revision: page ? page.revision : 0,
      mayBeLeased: !!page && await this.#mayBeLeased(key, page),
    };
  }

  /** A leased key shows the TTL of its lease, so a key without a TTL has no lease. */
  async #mayBeLeased(key: Key, { revision, ttlMs }: KeyState): Promise<boolean> {
    return ttlMs !== undefined && await this.#isLeased(key, revision) !== false;
  }

  /** Deletes a key to make room for a collection. Returns false if the key has to be kept. */
  async makeRoom(key: Key): Promise<boolean> {
    const change = { op: "delete", key } as const;
    if (await this.#tryChange(change) ?? await this.#transact(change)) return true;
    this.skipped++;
    return false;
  }

  /** Makes a change, or returns false if the key may be leased. Returns undefined on a conflict. */
  async #tryChange(change: Change): Promise<boolean | undefined> {
    const { revision, mayBeLeased } = await this.#inspect(change.key);
    if (mayBeLeased) return false;
    if (revision === 0 && change.op === "delete") return true;
    const options = bulkCallOptions(this.#context);
    const [done] = await runTimedBatch(this.#kv, [{ ...change, ifRevision: revision }], options);
    if (done.op === "error") throw done.error;
    return done.op !== "get" && done.result.ok || undefined;
  }

  /** Flushes `writer`, and returns the changes whose conditions have failed. */
  async #send(writer: BulkWriter): Promise<Replacement[]> {
    const conflicts: Replacement[] = [];
    const before = writer.made;
    await writer.flush(undefined, (change, revision) => conflicts.push({ change, revision }));
    this.made += writer.made - before;
    return conflicts;
  }

  /**
   * Makes a change in a transaction, which gets its turn even on a key that others keep writing.
   * Returns false if the key may be leased.
   */
  async #transact(change: Change): Promise<boolean> {
    const { key } = change;
    const isChanged = await this.#kv.transact(async (tx) => {
      const entry = await tx.getEntry(key, { json: "text" }).catch((error) => {
        // A transaction cannot read a very large collection.
        if (!(error instanceof TypeError)) throw error;
      });
      if (entry === undefined) return undefined;
      if (await this.#mayBeLeased(key, entry)) return false;
      if (change.op === "delete") tx.delete(key);
      else tx.set(key, change.value, { ttlMs: change.ttlMs, contentType: change.contentType });
      return true;
    }, bulkCallOptions(this.#context));
    if (isChanged !== undefined) return isChanged;
    for (let attempt = 0; attempt < CHANGE_ATTEMPTS_MAX; attempt++) {
      const isChanged = await this.#tryChange(change);
      if (isChanged !== undefined) return isChanged;
    }
    throw new Exit(
      EXIT.conflict,
      `Cannot replace ${
        keyText(preferText(key))
      }: another client keeps writing it. Stop that client`,
    );
  }

  /** Returns whether the key was leased at `revision` or later, or undefined if that is unknown. */
  async #isLeased(key: Key, revision: Revision): Promise<boolean | undefined> {
    const partition = this.#kv.partitionOf(key);
    // A list that is being read may have begun before the revision, and a replica may lag.
    for (let attempt = 0; attempt < 3; attempt++) {
      const pending = this.#lists.get(partition) ?? this.#listLeased(partition);
      this.#lists.set(partition, pending);
      const list = await pending;
      if (list === undefined) return undefined;
      if (list.applied >= revision) return list.keys.has(latin1OfKey(key));
      if (this.#lists.get(partition) === pending) this.#lists.delete(partition);
    }
    throw new Exit(EXIT.unavailable, `No replica of partition ${partition} is up to date`);
  }

  async #listLeased(partition: number): Promise<LeasedKeys | undefined> {
    const list = { applied: 0, keys: new Set<string>() };
    const onBegin = (applied: number) => list.applied = applied; // (invariant: revision-offset)
    try {
      for await (const records of readDump(this.#source, partition, onBegin, "leased")) {
        for (const { key } of records) list.keys.add(key);
      }
      return list;
    } catch (error) {
      if (!(error instanceof Exit) || error.code === EXIT.unavailable) throw error;
      this.#context.note(
        `kv: cannot list the leased keys of partition ${partition}, so its keys with a TTL are ` +
          `kept: ${error.message}`,
      );
      return undefined;
    }
  }
}
