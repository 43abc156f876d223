// Merges the function libraries of a backup or an export into those of a cluster, one library at a
// time. Plain puts of their records (`base/library_keys.ts`) would not do: the input and the cluster
// may each keep a whole set in one record, and no two libraries of a set may define one function.

import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { findLibraryRange, findLibrarySetKey, toLibraryKey } from "../../base/library_keys.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import type { Kv } from "../../client/mod.ts";
import type { Transaction } from "../../client/transact/types.ts";
import { decodeLibraries, encodeLibraries, type Library } from "../../redis_data/libraries.ts";
import type { Context } from "../context.ts";
import { formatKey } from "../format.ts";
import { bulkCallOptions, type Change } from "./bulk_writer.ts";

/** A library of the input. */
interface Incoming extends Library {
  /** Whether the input has the library in the record of its whole set. */
  readonly isBundled: boolean;
  readonly ifAbsent: boolean;
}

interface MergePlan {
  readonly written: readonly Incoming[];
  /** The libraries of the input that share a function's name with one that the cluster keeps. */
  readonly refused: readonly Incoming[];
  /** The libraries of the cluster that give way to one of the input. */
  readonly displaced: readonly Library[];
}

/** Whose library stays if two with different names define one function. */
export type Precedence = "cluster" | "input";

function decode(value: unknown): Library[] | undefined {
  const bytes = typeof value === "string" ? utf8Bytes(value) : value;
  return bytes instanceof Uint8Array ? decodeLibraries(latin1FromBytes(bytes)) : undefined;
}

function indexByName<T extends Library>(libraries: readonly T[] = []): Map<string, T> {
  return new Map(libraries.map((library) => [library.name, library]));
}

/** Returns those of `libraries` that define a function which one of `others` defines. */
function findClashing<T extends Library>(libraries: readonly T[], others: readonly Library[]): T[] {
  const listNames = ({ functions }: Library) => functions.map(({ name }) => name.toLowerCase());
  const taken = new Set(others.flatMap(listNames));
  return libraries.filter((library) => listNames(library).some((name) => taken.has(name)));
}

function planMerge(
  stored: ReadonlyMap<string, Library>,
  incoming: readonly Incoming[],
  precedence: Precedence,
): MergePlan {
  let written = incoming.filter(({ name, ifAbsent }) => !ifAbsent || !stored.has(name));
  // A rejected library leaves its stored version in place, which may clash with further ones.
  for (const refused: Incoming[] = [];;) {
    const replaced = indexByName(written);
    const kept = [...stored.values()].filter(({ name }) => !replaced.has(name));
    if (precedence === "input") return { written, refused, displaced: findClashing(kept, written) };
    const clashing = findClashing(written, kept);
    if (clashing.length === 0) return { written, refused, displaced: [] };
    refused.push(...clashing);
    written = written.filter((library) => !clashing.includes(library));
  }
}

/** Writes each library where the cluster has it, or else in the form that the input has. */
async function mergeSet(
  tx: Transaction,
  setKey: string,
  incoming: readonly Incoming[],
  precedence: Precedence,
): Promise<MergePlan> {
  const write = (key: string, libraries: readonly Library[]) => {
    if (libraries.length === 0) return tx.delete(bytesFromLatin1(key));
    const value = bytesFromLatin1(encodeLibraries(libraries));
    tx.set(bytesFromLatin1(key), value, { contentType: "application/json" });
  };
  const range = findLibraryRange(setKey);
  const records = range &&
    await tx.list({ prefix: bytesFromLatin1(range.start) }, { json: "text" });
  const separate = indexByName(records?.flatMap(({ value }) => decode(value) ?? []));
  const before = decode(await tx.get(bytesFromLatin1(setKey), { json: "text" }));
  const bundled = indexByName(before);
  const plan = planMerge(new Map([...separate, ...bundled]), incoming, precedence);
  for (const { name } of plan.displaced) {
    bundled.delete(name);
    if (separate.has(name)) write(toLibraryKey(setKey, name), []);
  }
  for (const library of plan.written) {
    const { name, isBundled } = library;
    const staysBundled = bundled.has(name) || isBundled && !separate.has(name);
    if (range === undefined || staysBundled) bundled.set(name, library);
    else write(toLibraryKey(setKey, name), [library]);
  }
  if (before !== undefined || bundled.size > 0) write(setKey, [...bundled.values()]);
  return plan;
}

export class LibraryMerger {
  /** Number of records that `take` has accepted. */
  takenCount = 0;
  /** Number of libraries that were skipped, because the cluster has one of their name. */
  skippedCount = 0;
  readonly #kv: Kv;
  readonly #context: Context;
  readonly #precedence: Precedence;
  /** The unwritten libraries by set and name. A rejected library may fit after later ones. */
  readonly #waiting = new Map<string, Map<string, Incoming>>();
  /** The sets that have got libraries since the last flush. */
  readonly #changed = new Set<string>();

  constructor(kv: Kv, context: Context, precedence: Precedence = "cluster") {
    this.#kv = kv;
    this.#context = context;
    this.#precedence = precedence;
  }

  /** Buffers a change and returns true, if the change stores libraries. */
  take(change: Change): boolean {
    const key = latin1OfKey(change.key);
    const setKey = findLibrarySetKey(key);
    if (setKey === undefined || change.op !== "put") return false;
    const libraries = decode(change.value);
    if (libraries === undefined) return false;
    const waiting = this.#waiting.get(setKey) ?? new Map<string, Incoming>();
    const [isBundled, ifAbsent] = [key === setKey, change.ifRevision === 0];
    for (const library of libraries) {
      const isHidden = !isBundled && waiting.get(library.name)?.isBundled;
      if (!isHidden) waiting.set(library.name, { ...library, isBundled, ifAbsent });
    }
    this.#waiting.set(setKey, waiting);
    this.#changed.add(setKey);
    this.takenCount++;
    return true;
  }

  get isEmpty(): boolean {
    return this.#changed.size === 0;
  }

  /** Whether the caller should flush, because the input has advanced to another set. */
  get isFull(): boolean {
    return this.#changed.size > 1;
  }

  /** Merges the buffered libraries, in one transaction for each set. */
  async flush(): Promise<void> {
    if (this.isEmpty) return;
    for (const setKey of this.#changed) {
      const incoming = [...this.#waiting.get(setKey)!.values()];
      const { written, refused, displaced } = await this.#kv.transact(
        (tx) => mergeSet(tx, setKey, incoming, this.#precedence),
        bulkCallOptions(this.#context),
      );
      this.skippedCount += incoming.length - written.length - refused.length;
      this.#waiting.set(setKey, indexByName(refused));
      this.#changed.delete(setKey);
      for (const { name } of displaced) this.#noteClash("deleted", name, setKey, "a restored one");
    }
  }

  /** Names the rejected libraries, and returns whether there are any. Call it after the last flush. */
  report(): boolean {
    for (const [setKey, refused] of this.#waiting) {
      for (const name of refused.keys()) {
        this.#noteClash("left out", name, setKey, "another library of the cluster");
      }
    }
    return this.#waiting.values().some((refused) => refused.size > 0);
  }

  #noteClash(action: string, name: string, setKey: string, rival: string): void {
    this.#context.note(
      `kv: ${action} the library ${formatKey(name)} of ${formatKey(setKey)}, because ${rival} ` +
        "defines one of its functions",
    );
  }
}
