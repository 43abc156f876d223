// The cold values that one request, log entry or image holds in memory.
//
// Store code is synchronous, so it cannot wait for the disk. A caller that knows the values in
// advance fetches them and then calls `run`. Any other caller uses `trial`, which records the
// values that were missing, and repeats it after `fetchMisses`. Values are identified by key and
// revision, so they stay valid when compaction moves them.

import { assert } from "../base/assert.ts";
import { VALUE_FIRST_FETCH_BYTES, VALUE_SCOPE_BYTES_MAX } from "../base/limits.ts";
import type { ColdValue, ValueFetch } from "../store/cold/value_log.ts";
import type { Key } from "../store/types.ts";
import { PLAIN } from "../store/value.ts";
import type { Account } from "./fetch_budget.ts";
import { entrySize } from "./format.ts";
import type { ReplicaValues } from "./replica_values.ts";
import type { ActiveScope, Resources, ValueSink, ValueSource } from "./resources.ts";
import { type ReadPriority, ValueReadError } from "./types.ts";

/** Approximate memory of the objects that describe one fetched value. */
const SLOT_OVERHEAD_BYTES = 256;

/** An empty, uncompressed value in the layout of `store/value.ts`. */
const EMPTY_VALUE = Uint8Array.of(PLAIN, 0, 0, 0, 0);

/** One version of a key that has been fetched or missed. */
interface Slot {
  readonly source: ValueSource;
  /** The most recent location. */
  value: ColdValue;
  /** The bytes, the error of the last fetch, or undefined if it has not been fetched. */
  outcome: Uint8Array | Error | undefined;
  isReserved: boolean;
  /** The last trial that missed the value. */
  missedIn: number;
  /** The last trial that used the value before its first miss, and thus certainly needed it. */
  neededIn: number;
  /** Another revision of the same key. */
  next: Slot | undefined;
}

function slotBytes({ value }: Slot): number {
  return entrySize(value) + SLOT_OVERHEAD_BYTES;
}

/**
 * At most one fetch of a scope may be in flight. A caller must not hold one scope while it waits
 * for another of the same priority, because both draw on one memory budget.
 */
export class FetchScope implements ActiveScope {
  readonly #resources: Resources;
  #slots: Map<ValueSource, Map<Key, Slot>> | undefined;
  /** Misses of the last trial, in order. */
  #misses: Slot[] | undefined;
  #missedBytes = 0;
  #account: Account | undefined;
  /** Cancels the fetch in flight. */
  #cancel: ((reason: Error) => void) | undefined;
  #trials = 0;
  #isTrial = false;
  /** Number of trials whose first miss was a key that the scope held at another revision. */
  refetches = 0;

  /** Use `ValueStore.createScope`. */
  constructor(resources: Resources) {
    this.#resources = resources;
  }

  /** Memory that the scope has reserved. */
  get sizeBytes(): number {
    return this.#account?.sizeBytes ?? 0;
  }

  /** Runs `action` with the fetched values. Any other cold value costs a blocking read. */
  run<T>(action: () => T): T {
    return this.#enter(action, false);
  }

  /**
   * Runs `action`, which must have no side effects, and returns its result. If it missed cold
   * values, discards its result or exception and returns undefined. The caller must then call
   * `fetchMisses` in the same synchronous step, while the files of the misses are certain to exist.
   */
  trial<T>(action: () => T): { readonly result: T } | undefined {
    this.#trials++;
    this.#forgetMisses();
    try {
      const result = this.#enter(action, true);
      return this.#misses === undefined ? { result } : undefined;
    } catch (error) {
      if (this.#misses === undefined) throw error;
      return undefined;
    }
  }

  /**
   * Fetches the misses of the last trial, as far as they fit. After its first miss a trial runs on
   * placeholders, so only that miss is certainly needed, and only its failure rejects.
   */
  fetchMisses(): Promise<void> {
    const misses = this.#misses ?? [];
    if (misses.length === 0) return Promise.resolve();
    const [first] = misses;
    if (first.outcome instanceof Error) return Promise.reject(first.outcome);
    if (this.#slots!.get(first.source)!.get(first.value.key)!.next !== undefined) this.refetches++;
    const missing = misses.filter((slot) => slot.outcome === undefined);
    if (this.sizeBytes + sumUnreserved(missing) > VALUE_SCOPE_BYTES_MAX) {
      this.#drop((slot) => slot.isReserved && slot.neededIn !== this.#trials);
      let sizeBytes = this.sizeBytes;
      const count = missing.findIndex((slot) =>
        (sizeBytes += slotBytes(slot)) > VALUE_SCOPE_BYTES_MAX
      );
      if (count === 0) return Promise.reject(tooLargeError());
      if (count > 0) missing.length = count;
    }
    return this.#load(missing, "request");
  }

  /**
   * Fetches the values that the scope lacks. They must have been located in the same synchronous
   * step, or in a clone that is still retained. Rejects with `ValueReadError`. Apply is exempt from
   * `VALUE_SCOPE_BYTES_MAX`, because a committed entry cannot be rejected. For `onDamaged`, see
   * `ValueFetch`.
   */
  async fetch(
    replica: ReplicaValues,
    values: Iterable<ColdValue>,
    priority: ReadPriority,
    onDamaged?: ValueFetch["onDamaged"],
  ): Promise<void> {
    const lacking = new Set<Slot>();
    for (const value of values) {
      const slot = this.#find(replica.source, value) ?? this.#add(replica.source, value);
      if (slot.outcome instanceof Uint8Array) continue;
      slot.value = value;
      lacking.add(slot);
    }
    const missing = [...lacking];
    if (priority !== "apply" && this.sizeBytes + sumUnreserved(missing) > VALUE_SCOPE_BYTES_MAX) {
      throw tooLargeError();
    }
    await this.#load(missing, priority);
    for (const slot of missing) {
      const { outcome, value } = slot;
      if (!(outcome instanceof Error)) continue;
      if (!onDamaged || !(outcome instanceof ValueReadError) || outcome.code !== "damaged") {
        throw outcome;
      }
      onDamaged(value.key, outcome.isTransient);
      slot.outcome = EMPTY_VALUE;
    }
  }

  /** Returns whether `run`, in the same synchronous step, would find all `values` in memory. */
  has(replica: ReplicaValues, values: Iterable<ColdValue>): boolean {
    const { source } = replica;
    for (const value of values) {
      const isFetched = this.#find(source, value)?.outcome instanceof Uint8Array;
      if (!isFetched && !source.isBuffered(value)) return false;
    }
    return true;
  }

  /** Frees all values, and rejects a fetch in flight with `reason`. The scope can be used again. */
  release(reason?: Error): void {
    this.#cancel?.(reason ?? new ValueReadError("aborted", "the read was cancelled"));
    this.#account?.budget.close(this.#account);
    this.#slots =
      this.#misses =
      this.#account =
      this.#cancel =
        undefined;
    this.refetches = 0;
  }

  /** Implements `ValueLog.valueOf` while the scope is active. */
  resolve(source: ValueSource, value: ColdValue): Uint8Array | undefined {
    let slot = this.#find(source, value);
    if (slot?.outcome instanceof Uint8Array) {
      if (this.#misses === undefined) slot.neededIn = this.#trials;
      return slot.outcome;
    }
    const buffered = source.readBuffered(value);
    if (buffered !== undefined) return buffered;
    if (!this.#isTrial) return source.readBlocking(value);
    // Placeholders may make a trial read far more than it needs, so each round at most doubles.
    if (this.#missedBytes >= Math.max(VALUE_FIRST_FETCH_BYTES, this.sizeBytes)) return undefined;
    slot ??= this.#add(source, value);
    if (slot.missedIn === this.#trials) return undefined;
    slot.missedIn = this.#trials;
    this.#missedBytes += slotBytes(slot);
    // A failure concerns one address, and the value may have been repaired since.
    if (slot.value.address !== value.address) slot.outcome = undefined;
    slot.value = value;
    (this.#misses ??= []).push(slot);
    return undefined;
  }

  #enter<T>(action: () => T, isTrial: boolean): T {
    const outer = this.#resources.activeScope;
    const wasTrial = this.#isTrial;
    this.#resources.activeScope = this;
    this.#isTrial = isTrial;
    try {
      return action();
    } finally {
      this.#resources.activeScope = outer;
      this.#isTrial = wasTrial;
    }
  }

  #find(source: ValueSource, { key, revision }: ColdValue): Slot | undefined {
    let slot = this.#slots?.get(source)?.get(key);
    while (slot !== undefined && slot.value.revision !== revision) slot = slot.next;
    return slot;
  }

  #add(source: ValueSource, value: ColdValue): Slot {
    let byKey = (this.#slots ??= new Map()).get(source);
    if (byKey === undefined) this.#slots.set(source, byKey = new Map());
    const next = byKey.get(value.key);
    const slot = {
      source,
      value,
      outcome: undefined,
      isReserved: false,
      missedIn: -1,
      neededIn: -1,
      next,
    };
    byKey.set(value.key, slot);
    return slot;
  }

  /** Removes the misses that were not fetched, because no budget covers their slots. */
  #forgetMisses(): void {
    if (this.#misses?.some((slot) => !slot.isReserved)) this.#drop((slot) => !slot.isReserved);
    this.#misses = undefined;
    this.#missedBytes = 0;
  }

  #drop(isUnwanted: (slot: Slot) => boolean): void {
    let freedBytes = 0;
    for (const byKey of this.#slots!.values()) {
      for (const [key, head] of byKey) {
        let existing: Slot | undefined;
        for (let slot: Slot | undefined = head, next; slot !== undefined; slot = next) {
          next = slot.next;
          if (!isUnwanted(slot)) [slot.next, existing] = [existing, slot];
          else if (slot.isReserved) freedBytes += slotBytes(slot);
        }
        if (existing === undefined) byKey.delete(key);
        else byKey.set(key, existing);
      }
    }
    this.#account?.budget.free(this.#account, freedBytes);
  }

  /** Reserves memory for `slots`, and gives each an outcome. Rejects only if it is cancelled. */
  #load(slots: readonly Slot[], priority: ReadPriority): Promise<void> {
    assert(this.#cancel === undefined, "a scope must have at most one fetch in flight");
    if (slots.length === 0) return Promise.resolve();
    const account = this.#account ??= { budget: this.#resources.budgets[priority], sizeBytes: 0 };
    const admitted = account.budget.reserve(account, sumUnreserved(slots));
    const bySource = new Map<ValueSource, ColdValue[]>();
    for (const slot of slots) {
      slot.isReserved = true;
      const values = bySource.get(slot.source);
      if (values === undefined) bySource.set(slot.source, [slot.value]);
      else values.push(slot.value);
    }
    this.#resources.counters.coldReads += slots.length;
    return new Promise((resolve, reject) => {
      const sinks: { isCancelled: boolean }[] = [];
      const cancel = this.#cancel = (reason) => {
        for (const sink of sinks) sink.isCancelled = true;
        if (this.#cancel === cancel) this.#cancel = undefined;
        reject(reason);
      };
      let pending = bySource.size;
      const onLoaded = () => {
        if (--pending > 0 || this.#cancel !== cancel) return;
        this.#cancel = undefined;
        resolve();
      };
      for (const [source, values] of bySource) {
        const sink: ValueSink = {
          isCancelled: false,
          accept: (value, outcome) => {
            const slot = sink.isCancelled ? undefined : this.#find(source, value);
            if (slot !== undefined) slot.outcome = outcome;
          },
        };
        sinks.push(sink);
        source.load(values, priority, sink, admitted).then(onLoaded, cancel);
      }
    });
  }
}

function sumUnreserved(slots: readonly Slot[]): number {
  return slots.reduce((sum, slot) => slot.isReserved ? sum : sum + slotBytes(slot), 0);
}

function tooLargeError(): ValueReadError {
  const reason = `the request needs more than ${VALUE_SCOPE_BYTES_MAX} bytes of values at once`;
  return new ValueReadError("too-large", reason);
}
