// Naive reference model of the state machine, for differential tests. It uses plain maps and
// arrays, sorts on demand, and has no memory limits or sharing. It deliberately does not reuse the
// store's logic.

import { latin1FromBytes } from "../../src/base/bytes.ts";
import { plainValue, type StoredValue, toStoredValue } from "../../src/store/value.ts";
import { isExtended } from "../../src/store/commands/operations.ts";
import { LeaseModel, runNaively } from "./txn_model.ts";
import type {
  Applied,
  Command,
  CommandResult,
  Condition,
  Idempotency,
  RecordView,
  TxnCommand,
  TxnCompare,
  TxnOperation,
  TxnOperationResult,
  WatchEvent,
} from "../../src/store/mod.ts";

const RETENTION_MS = 300_000;
const RANGE_KEYS_MAX = 10_000;

interface Remembered {
  readonly fingerprint: string;
  readonly index: number;
  readonly result: CommandResult;
}

interface ModelSession {
  through: number;
  lastUsedMs: number;
  readonly outcomes: Map<number, Remembered>;
}

export class Model {
  timeMs = 0;
  level = 1;
  readonly records = new Map<string, RecordView>();
  readonly leases = new LeaseModel();
  readonly events: WatchEvent[] = [];
  readonly #keys = new Map<string, Remembered & { readonly endMs: number }>();
  readonly #sessions = new Map<string, ModelSession>();
  #index = 0;

  /** Applies a command. If it `isFirst` in its term, the time that it adds is a clock step. */
  apply(
    index: number,
    command: Command,
    timeMs: number,
    idempotency?: Idempotency,
    isFirst = false,
  ): Applied {
    this.#index = index;
    if (isFirst) this.#shift(Math.max(0, timeMs - this.timeMs));
    this.timeMs = Math.max(this.timeMs, timeMs);
    const ended = [...this.leases.leases].filter(([, { endMs }]) => endMs <= this.timeMs)
      .sort(([a, { endMs }], [b, other]) => endMs - other.endMs || a - b);
    for (const [lease] of ended) {
      for (const key of this.leases.end(lease)) this.#remove(key, "expire");
    }
    const fresh = (result: CommandResult) => ({ result, appliedIndex: index, replayed: false });
    if (idempotency === undefined) return fresh(this.#run(command));
    const fingerprint = String(idempotency.fingerprint);
    let found: Remembered | undefined;
    if (idempotency.kind === "key") {
      const known = this.#keys.get(idempotency.key);
      if (known !== undefined && known.endMs > this.timeMs) found = known;
    } else {
      const session = this.#session(idempotency.sessionId);
      session.through = Math.max(session.through, idempotency.acknowledgedThrough);
      if (idempotency.sequence <= session.through) return fresh({ kind: "idempotency-stale" });
      found = session.outcomes.get(idempotency.sequence);
    }
    if (found !== undefined && found.fingerprint !== fingerprint) {
      return fresh({ kind: "idempotency-key-reused" });
    }
    if (found !== undefined) {
      return { result: found.result, appliedIndex: found.index, replayed: true };
    }
    const result = this.#run(command);
    const extended = isExtended(command);
    const kept = { fingerprint, index, result: extended ? result : revisionsOnly(result) };
    if (idempotency.kind === "key") {
      this.#keys.set(idempotency.key, { ...kept, endMs: this.timeMs + RETENTION_MS });
    } else this.#session(idempotency.sessionId).outcomes.set(idempotency.sequence, kept);
    return fresh(result);
  }

  #shift(byMs: number): void {
    for (const [id, lease] of this.leases.leases) {
      this.leases.leases.set(id, { ...lease, endMs: lease.endMs + byMs });
    }
    for (const [key, one] of this.#keys) this.#keys.set(key, { ...one, endMs: one.endMs + byMs });
    for (const session of this.#sessions.values()) session.lastUsedMs += byMs;
  }

  #session(id: string): ModelSession {
    let session = this.#sessions.get(id);
    if (session === undefined || session.lastUsedMs + RETENTION_MS <= this.timeMs) {
      session = { through: 0, lastUsedMs: this.timeMs, outcomes: new Map() };
      this.#sessions.set(id, session);
    }
    session.lastUsedMs = this.timeMs;
    return session;
  }

  #isLive(record: RecordView): boolean {
    return record.expiresAtMs === undefined || record.expiresAtMs > this.timeMs;
  }

  live(key: string): RecordView | undefined {
    const record = this.records.get(key);
    return record !== undefined && this.#isLive(record) ? this.leases.shown(record) : undefined;
  }

  /** Returns the live records of [start, end) in byte order. */
  scan(start: string, end: string | undefined): RecordView[] {
    return [...this.records.values()]
      .filter((one) =>
        this.#isLive(one) && one.key >= start && (end === undefined || one.key < end)
      )
      .sort((a, b) => a.key < b.key ? -1 : 1)
      .map((record) => this.leases.shown(record));
  }

  /** Returns the history as watchers currently see it, with the leases of keys filled in. */
  shownEvents(): WatchEvent[] {
    return this.events.map((event) => {
      const isLast = this.records.get(event.key)?.revision === event.revision;
      const lease = this.leases.leases.get(this.leases.keys.get(event.key)!);
      if (!isLast || event.kind !== "put" || lease === undefined) return event;
      return { ...this.leases.shown(event), leaseTtlMs: lease.ttlMs };
    });
  }

  nextExpiryMs(): number | undefined {
    const ends = [...this.leases.leases.values()].map(({ endMs }) => endMs);
    const due = [...this.records.values()].map((one) => one.expiresAtMs).concat(ends)
      .filter((one) => one !== undefined);
    return due.length === 0 ? undefined : Math.min(...due);
  }

  #run(command: Command): CommandResult {
    const revision = this.#index;
    switch (command.kind) {
      case "level":
        this.level = Math.max(this.level, command.level);
        return { kind: "none" };
      case "time":
        return { kind: "none" };
      case "expire": {
        const due = [...this.records.values()].filter((one) => !this.#isLive(one))
          .sort((a, b) => a.expiresAtMs! - b.expiresAtMs! || (a.key < b.key ? -1 : 1))
          .slice(0, command.limit);
        for (const record of due) this.#remove(record.key, "expire");
        return { kind: "expired", count: due.length };
      }
      case "txn":
        return this.#transact(command);
      case "evict":
      case "fenceEviction":
      case "postpone":
      case "markTiered":
      case "clockLag":
      case "raiseRevisions":
      case "trimHistory":
      case "clear":
      case "clearStep":
        throw new Error("The model supports no range deletion, history trimming or revision floor");
    }
    this.#reap(command.key);
    const live = this.live(command.key);
    if (!holds(command.condition, live)) {
      return { kind: "condition-failed", revision: live?.revision ?? 0 };
    }
    if (command.kind === "put") {
      this.#put(command.key, toStoredValue(command.value), command.contentType, command.ttlMs);
      return { kind: "put", created: live === undefined, revision };
    }
    if (live === undefined) return { kind: "not-found" };
    if (command.kind === "delete") {
      this.#remove(command.key, "delete");
      return { kind: "deleted", revision };
    }
    this.#put(command.key, live.value, live.contentType, command.ttlMs);
    return { kind: "touched", revision };
  }

  #transact(command: TxnCommand): CommandResult {
    const { compares, then, else: otherwise } = command;
    const succeeded = compares.every((compare) => this.#compare(compare));
    if (isExtended(command)) {
      const generation = { timeMs: this.timeMs, revision: this.#index, leases: this.leases };
      const { result, changes } = runNaively(this.records, command, succeeded, generation);
      for (const { kind, key, record } of changes) {
        const { value, contentType, createRevision, expiresAtMs } = record ?? {};
        const event = kind === "put"
          ? { kind, key, value, contentType, createRevision, expiresAtMs }
          : { kind, key };
        this.events.push({ ...this.#position(), ...event });
      }
      return result;
    }
    const operations = succeeded ? then : otherwise;
    let ranged = 0;
    for (const one of operations) {
      if (one.kind === "deleteRange") ranged += this.scan(one.start, one.end).length;
    }
    if (ranged > RANGE_KEYS_MAX) return { kind: "range-too-large" };
    const results = operations.map((operation) => this.#operate(operation));
    return { kind: "txn", succeeded, revision: this.#index, results };
  }

  #compare(compare: TxnCompare): boolean {
    const live = this.live(compare.key);
    if (compare.target === "exists") return compare.exists === (live !== undefined);
    if (compare.target === "value") {
      if (live === undefined) return compare.operator === "!=";
      return compared(plainValue(live.value), compare.operator, latin1FromBytes(compare.value));
    }
    if (compare.target === "prefix" || compare.target === "absentSince") {
      throw new Error("The model does not support prefix and absentSince comparisons");
    }
    return compared(live?.[compare.target] ?? 0, compare.operator, compare.revision);
  }

  #operate(operation: TxnOperation): TxnOperationResult {
    const revision = this.#index;
    switch (operation.kind) {
      case "get": {
        const record = this.live(operation.key);
        return record === undefined
          ? { kind: "get", revision: 0 }
          : { kind: "get", revision: record.revision, record };
      }
      case "put": {
        this.#reap(operation.key);
        const created = this.live(operation.key) === undefined;
        const { key, value, contentType, ttlMs } = operation;
        this.#put(key, toStoredValue(value), contentType, ttlMs);
        return { kind: "put", created, revision };
      }
      case "delete": {
        this.#reap(operation.key);
        const deleted = this.live(operation.key) !== undefined;
        if (deleted) this.#remove(operation.key, "delete");
        return { kind: "delete", deleted, revision };
      }
      case "deleteRange": {
        const doomed = this.scan(operation.start, operation.end);
        for (const record of doomed) this.#remove(record.key, "delete");
        return { kind: "deleteRange", deletedCount: doomed.length };
      }
      default:
        throw new Error(`The model does not support ${operation.kind}`);
    }
  }

  #reap(key: string): void {
    const record = this.records.get(key);
    if (record !== undefined && !this.#isLive(record)) this.#remove(key, "expire");
  }

  #put(key: string, value: StoredValue, contentType: string, ttlMs: number | undefined): void {
    this.leases.keys.delete(key);
    const revision = this.#index;
    const createRevision = this.live(key)?.createRevision ?? revision;
    const expiresAtMs = ttlMs === undefined ? undefined : this.timeMs + ttlMs;
    this.records.set(key, { key, value, contentType, revision, createRevision, expiresAtMs });
    const event = { key, value, contentType, createRevision, expiresAtMs };
    this.events.push({ ...this.#position(), kind: "put", ...event });
  }

  #remove(key: string, kind: "delete" | "expire"): void {
    this.records.delete(key);
    this.leases.keys.delete(key);
    this.events.push({ ...this.#position(), kind, key });
  }

  #position(): { revision: number; subIndex: number } {
    const subIndex = this.events.filter((event) => event.revision === this.#index).length;
    return { revision: this.#index, subIndex };
  }
}

function holds(condition: Condition | undefined, live: RecordView | undefined): boolean {
  switch (condition?.kind) {
    case "revision":
      return live?.revision === condition.revision;
    case "present":
      return live !== undefined;
    case "absent":
      return live === undefined;
    default:
      return true;
  }
}

function compared<T>(left: T, operator: string, right: T): boolean {
  if (operator === "=") return left === right;
  if (operator === "!=") return left !== right;
  return operator === "<" ? left < right : left > right;
}

function revisionsOnly(result: CommandResult): CommandResult {
  if (result.kind !== "txn") return result;
  const results = result.results.map((one) =>
    one.kind === "get" && one.revision > 0
      ? { kind: one.kind, revision: one.revision, omitted: true as const }
      : one
  );
  return { ...result, results };
}
