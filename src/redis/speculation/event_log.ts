// The keyspace events of a speculative execution, in the order of its commands. The commit has only
// one operation for each key, so the log deals the events out to those operations (invariant:
// events-ride-on-changes). An operation whose default events are right stays as it is.

import { isLibraryKey } from "../../base/library_keys.ts";
import { REDIS_EVENTS_SIZE_BYTES_MAX } from "../../base/limits.ts";
import {
  encodeEvents,
  type EventName,
  type KeyEvent,
  listEvents,
} from "../../redis_data/events.ts";
import type { Change } from "../../store/commands/overlay.ts";
import type { Key, RecordView, TxnOperation } from "../../store/types.ts";

/** Size of the mark and the length that precede a key in the encoded events. */
const KEY_OVERHEAD_BYTES = 3;

type KeyOperation = TxnOperation & { readonly key: Key };

export interface EventLogOptions {
  /** Returns whether a key existed before the execution. */
  existed(key: Key): boolean;
  /** Returns a key's record after the execution. */
  findFinal(key: Key): RecordView | undefined;
}

function areEqual(a: readonly KeyEvent[], b: readonly KeyEvent[]): boolean {
  return a.length === b.length &&
    a.every(({ key, name }, i) => key === b[i].key && name === b[i].name);
}

export class EventLog {
  /** Upper bound of the events' encoded size. */
  sizeBytes = 0;
  readonly #options: EventLogOptions;
  readonly #events: KeyEvent[] = [];
  /** Each key's distinct events, the latest last. They replace a log that exceeds its limit. */
  #distinct: Map<Key, Set<EventName>> | undefined;
  /** Whether each written key exists now. */
  readonly #presence = new Map<Key, boolean>();

  constructor(options: EventLogOptions) {
    this.#options = options;
  }

  has(key: Key): boolean {
    return this.#presence.has(key);
  }

  /** Records whether a key exists now. Returns whether it did before. */
  #setPresence(key: Key, isPresent: boolean): boolean {
    const wasPresent = this.#presence.get(key) ?? this.#options.existed(key);
    this.#presence.set(key, isPresent);
    return wasPresent;
  }

  /** Records a command's event, with `new` or `del` if the command has created or emptied the key. */
  announce(key: Key, name: EventName, isPresent: boolean): void {
    const wasPresent = this.#setPresence(key, isPresent);
    if (isPresent && !wasPresent) this.#add({ key, name: "new" });
    if (name !== "del") this.#add({ key, name });
    if (wasPresent && !isPresent) this.#add({ key, name: "del" });
  }

  /** Records the events that the store would give these changes, unless the command has `given` some. */
  noteChanges(changes: readonly Change[], given?: readonly KeyEvent[]): void {
    for (const change of changes) {
      const { key, redisEvents } = change;
      const wasPresent = this.#setPresence(key, !("removed" in change));
      if (given !== undefined || isLibraryKey(key)) continue;
      const events = "removed" in change
        ? listEvents({ key, redisEvents, removal: change.removed === "delete" ? "del" : "expired" })
        : listEvents({
          key,
          redisEvents,
          contentType: change.contentType,
          isCreated: !wasPresent,
          hasExpiry: change.expiresAtMs !== undefined,
        });
      for (const event of events) this.#add(event);
    }
    for (const event of given ?? []) this.#add(event);
  }

  #add(event: KeyEvent): void {
    if (this.#distinct !== undefined) return this.#addDistinct(event);
    const isSameKey = this.#events.at(-1)?.key === event.key;
    this.sizeBytes += 1 + (isSameKey ? 0 : KEY_OVERHEAD_BYTES + event.key.length);
    this.#events.push(event);
    // Reach: REDIS_EVENTS_SIZE_BYTES_MAX
    if (this.sizeBytes <= REDIS_EVENTS_SIZE_BYTES_MAX) return;
    this.#distinct = new Map();
    for (const earlier of this.#events.splice(0)) this.#addDistinct(earlier);
  }

  #addDistinct({ key, name }: KeyEvent): void {
    const names = this.#distinct!.getOrInsertComputed(key, () => new Set());
    names.delete(name);
    names.add(name);
  }

  /** Returns the commit's operations with their events. `homeOf` returns a key's partition. */
  attachTo(operations: readonly TxnOperation[], homeOf: (key: Key) => number): TxnOperation[] {
    const attached = [...operations];
    const keyOf = (position: number) => (operations[position] as KeyOperation).key;
    const carriers = operations.keys().filter((at) => this.#isCarrier(operations[at])).toArray();
    if (carriers.length === 0) return attached;
    const events = this.#distinct === undefined
      ? this.#events
      : this.#listDistinct(carriers.map((at) => operations[at] as KeyOperation));
    if (carriers.length === 1) {
      this.#deal(attached, carriers, events);
      return attached;
    }
    const homes = new Map(carriers.map((at) => [keyOf(at), homeOf(keyOf(at))]));
    const groups = Map.groupBy(carriers, (position) => homes.get(keyOf(position))!);
    const shares = Map.groupBy(events, ({ key }) => {
      const home = homes.get(key) ?? homeOf(key);
      // A temporary key may be in a partition in which the commit changes nothing.
      return groups.has(home) ? home : homes.get(keyOf(carriers[0]))!;
    });
    for (const [home, own] of groups) this.#deal(attached, own, shares.get(home) ?? []);
    return attached;
  }

  /**
   * Lists the distinct events of the keys that the operations change. A key's events stand where its
   * last operation does. Otherwise that operation would carry the keys of all events in between.
   */
  #listDistinct(operations: readonly KeyOperation[]): KeyEvent[] {
    const keys = operations.flatMap((one) => one.kind === "move" ? [one.from, one.key] : [one.key]);
    return [...new Set(keys.reverse())].reverse().flatMap((key) =>
      Array.from(this.#distinct!.get(key) ?? [], (name) => ({ key, name }))
    );
  }

  /** Returns whether the operation will change a key that subscribers can follow. */
  #isCarrier(operation: TxnOperation): boolean {
    if (operation.kind === "receipt" || !("key" in operation)) return false;
    if (operation.kind === "splice" && operation.bytes.length === 0) return false;
    const { key } = operation;
    // A deadline in the past keeps a put from creating its key.
    const isVoid = operation.kind === "put" && operation.expiry?.kind === "wall" &&
      !this.#options.existed(key) && this.#options.findFinal(key) === undefined;
    return !isVoid && !isLibraryKey(key);
  }

  /**
   * Deals the events out to the operations at `positions`, in order. An operation takes events until
   * it meets one whose key has a later operation, so most events need not name their key.
   */
  #deal(
    operations: TxnOperation[],
    positions: readonly number[],
    events: readonly KeyEvent[],
  ): void {
    const lastPositions = new Map(
      positions.map((at) => [(operations[at] as KeyOperation).key, at]),
    );
    /** Whether each key exists after the operations so far. */
    const presence = new Map<Key, boolean>();
    let next = 0;
    for (const position of positions) {
      const operation = operations[position] as KeyOperation;
      const { key } = operation;
      const isLast = lastPositions.get(key) === position;
      const isCreated = !(presence.get(key) ?? this.#options.existed(key));
      presence.set(key, operation.kind !== "delete");
      if (operation.kind === "move") presence.set(operation.from, false);
      const defaults = this.#predictDefaults(operation, isCreated, isLast);
      let end = next;
      if (isLast) {
        while (end < events.length && (lastPositions.get(events[end].key) ?? 0) <= position) end++;
      } else if (defaults && areEqual(defaults, events.slice(next, next + defaults.length))) {
        end += defaults.length;
      }
      const own = events.slice(next, end);
      next = end;
      const redisEvents = defaults && areEqual(defaults, own) ? undefined : encodeEvents(key, own);
      if (redisEvents !== operation.redisEvents) {
        operations[position] = { ...operation, redisEvents };
      }
    }
  }

  /** Returns the events of an operation that carries none, or undefined if they are uncertain. */
  #predictDefaults(
    operation: KeyOperation,
    isCreated: boolean,
    isLast: boolean,
  ): KeyEvent[] | undefined {
    const { key } = operation;
    if (operation.kind === "delete") return listEvents({ key, removal: "del" });
    if (operation.kind === "move") return undefined;
    const final = isLast ? this.#options.findFinal(key) : undefined;
    if (final !== undefined) {
      const hasExpiry = final.expiresAtMs !== undefined;
      return listEvents({ key, contentType: final.contentType, isCreated, hasExpiry });
    }
    if (isLast || operation.kind !== "put") return undefined;
    const { contentType, expiry: { kind } = { kind: "none" } } = operation;
    if (kind !== "none" && kind !== "after") return undefined;
    return listEvents({ key, contentType, isCreated, hasExpiry: kind === "after" });
  }
}
