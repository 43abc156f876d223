// Write-ahead intent log that distinguishes the migration's writes from other clients' writes.
//
// Each write's fingerprint is in the checkpoint before the write is sent, and stays there until the
// audit has read the target's history. A killed run's writes are therefore recognized as well.

import { recordHash } from "../../backup/mod.ts";
import { latin1FromBytes } from "../../base/bytes.ts";
import { decodeListsChange } from "../../store/collections/change.ts";
import type { WatchEvent } from "../../store/types.ts";
import { type InlineValue, isCollectionMarker } from "../../store/value.ts";

const lanes = new Uint32Array(4);
const laneBytes = new Uint8Array(lanes.buffer);

function hash(kind: string, key: string, value: InlineValue = "", contentType = ""): string {
  recordHash({ key, value, contentType }, lanes);
  return kind + laneBytes.toBase64();
}

/** The fingerprints of each kind of write. They are a stored format. */
export const fingerprint = {
  put: (key: string, value: InlineValue, contentType: string, expires: boolean): string =>
    hash(expires ? "t" : "p", key, value, contentType),
  delete: (key: string): string => hash("d", key),
  edit: (key: string, edits: Uint8Array): string => hash("e", key, latin1FromBytes(edits)),
  /** Any edit in flight. It serves for a dump, which does not show the bytes of an edit. */
  editing: (key: string): string => hash("i", key),
  /** Any write of a collection that is being replaced, because the target encodes its pages. */
  rewrite: (key: string): string => hash("w", key),
  /** An acknowledged write of a collection. */
  revision: (key: string, revision: number): string => hash("r", key, String(revision)),
};

/** A change in the target's history, or a record of its dump. */
export type TargetChange = Pick<
  WatchEvent,
  "kind" | "key" | "value" | "contentType" | "expiresAtMs" | "revision" | "evicted"
>;

/** Returns the fingerprint that a change has if its write was acknowledged. */
export function fingerprintChange(change: TargetChange): string {
  const { kind, key, value = "", contentType = "", expiresAtMs, revision } = change;
  if (kind !== "put") return fingerprint.delete(key);
  if (isCollectionMarker(value)) return fingerprint.revision(key, revision);
  return fingerprint.put(key, value, contentType, expiresAtMs !== undefined);
}

/** A multiset of fingerprints. */
export class WriteIntents {
  #counts = new Map<string, number>();

  constructor(intents: Iterable<string> = []) {
    for (const intent of intents) this.add(intent);
  }

  clone(): WriteIntents {
    const copy = new WriteIntents();
    copy.#counts = new Map(this.#counts);
    return copy;
  }

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  *[Symbol.iterator](): Generator<string, void> {
    for (const [intent, count] of this.#counts) for (let i = 0; i < count; i++) yield intent;
  }

  has(intent: string): boolean {
    return this.#counts.has(intent);
  }

  add(intent: string): void {
    this.#counts.set(intent, (this.#counts.get(intent) ?? 0) + 1);
  }

  /** Removes one occurrence. Returns false if there is none. */
  remove(intent: string): boolean {
    const count = this.#counts.get(intent) ?? 0;
    if (count > 1) this.#counts.set(intent, count - 1);
    else this.#counts.delete(intent);
    return count > 0;
  }

  /**
   * Returns whether a change is an unacknowledged write of a collection. An edit explains only one
   * change, because another client's edit, such as a pop, can have the same bytes.
   */
  claimUnacknowledged({ key, value }: TargetChange): boolean {
    if (!isCollectionMarker(value)) return false;
    if (this.has(fingerprint.rewrite(key))) return true;
    const change = decodeListsChange(value);
    if (change?.kind === "move") return false;
    return this.remove(fingerprint.edit(key, change?.edits ?? new Uint8Array()));
  }
}
