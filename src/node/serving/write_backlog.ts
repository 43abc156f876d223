// Keeps a leader from appending a retry while its first copy waits in the log (invariant:
// retries-add-no-backlog). Clients repeat a slow write, so a backlog would otherwise grow faster
// than it drains.
//
// The leader indexes the writes of every entry that has waited a second. A retry of such a write
// waits until the entry is applied. Its response then comes from the idempotency table, exactly as
// if it had been applied itself. The index thus decides only who waits, and never a result.

import { BytesWriter } from "../../base/codec.ts";
import type { LogIndex } from "../../base/ids.ts";
import type { Clock } from "../../platform/ports.ts";
import { EntryType, Role } from "../../raft/mod.ts";
import type { Replica } from "../../replica/replica.ts";
import { fingerprintString, readWriteIdempotency } from "../../store/entries/envelope.ts";
import { envelopesIn, listEnvelopesOfEntry } from "../../store/entries/batched_entry.ts";
import type { Applied, Idempotency, Store } from "../../store/mod.ts";
import type { BatchResponse, Failure, Respond, WriteResponse } from "../api/api_types.ts";
import { failure, NOT_LEADER } from "../api/errors.ts";

/** Wait after which an entry is indexed. Ordinary writes are applied long before. */
const INDEXED_AFTER_MS = 1000;

const UNDECIDED = failure("timeout", "unknown", "an earlier attempt has not been committed yet");

interface WriteBacklogDeps {
  readonly clock: Clock;
  readonly replica: Replica<Applied>;
  readonly store: Store;
}

/** The time by which the log had reached an index. */
interface Mark {
  readonly index: LogIndex;
  readonly atMs: number;
}

interface Retry {
  readonly idempotency: Idempotency;
  /** The entry with the first copy. */
  readonly index: LogIndex;
  readonly deadlineMs: number;
  readonly done: Respond<WriteResponse>;
}

/** The writes of a batch that are no retries, and the receiver of their response. */
export interface BatchRest {
  readonly bytes: Uint8Array;
  readonly count: number;
  readonly done: Respond<BatchResponse>;
}

/** Returns a string that is equal for exactly the copies of one request. */
function identify(idempotency: Idempotency): string {
  const { fingerprint, kind, owner } = idempotency;
  const id = kind === "key" ? [idempotency.key] : [idempotency.sessionId, idempotency.sequence];
  return JSON.stringify([fingerprintString(fingerprint), owner, ...id]);
}

/** Returns the response to a batch, which is a failure if all writes failed. */
function joinResponses(responses: readonly (WriteResponse | Failure)[]): BatchResponse | Failure {
  const failures = responses.filter((response) => !response.ok);
  if (failures.length < responses.length) {
    return { ok: true, count: responses.length, at: (position) => responses[position] };
  }
  return failures.find(({ outcome }) => outcome === "unknown") ?? failures[0];
}

export class WriteBacklog {
  readonly #deps: WriteBacklogDeps;
  /** The ages of the entries that are not indexed yet. */
  #marks: Mark[] = [];
  #indexedThrough: LogIndex = 0;
  /** The entries of the indexed writes by identity, in the order of the log. */
  readonly #entries = new Map<string, LogIndex>();
  #retries: Retry[] = [];

  constructor(deps: WriteBacklogDeps) {
    this.#deps = deps;
  }

  /** Whether no write is indexed, so that no retry waits or has to. */
  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /** Indexes the entries that have waited, and responds to retries. Call on a leader's ticks. */
  tick(): void {
    const { clock, replica: { appliedIndex, core: { lastIndex, role } } } = this.#deps;
    // The replica reports a lost lead only in its next turn, and the log may be shorter already.
    if (role !== Role.Leader) return;
    const nowMs = clock.monotonicMs();
    const marks = this.#marks;
    while (marks.length > 0 && marks[0].index <= appliedIndex) marks.shift();
    while (marks.length > 0 && nowMs - marks[0].atMs >= INDEXED_AFTER_MS) {
      this.#indexThrough(marks.shift()!.index);
    }
    if (lastIndex > Math.max(marks.at(-1)?.index ?? appliedIndex, this.#indexedThrough)) {
      marks.push({ index: lastIndex, atMs: nowMs });
    }
    if (this.isEmpty) return;
    for (const [identity, index] of this.#entries) {
      if (index > appliedIndex) break;
      this.#entries.delete(identity);
    }
    const { applied = [], late = [], waiting = [] } = Object.groupBy(
      this.#retries,
      ({ index, deadlineMs }) =>
        index <= appliedIndex ? "applied" : deadlineMs <= nowMs ? "late" : "waiting",
    );
    this.#retries = waiting;
    // The first copy has no result if it met a lock or a full table. The router then sends it anew.
    for (const { idempotency, done } of applied) done(this.#replay(idempotency) ?? NOT_LEADER);
    for (const { done } of late) done(UNDECIDED);
  }

  #indexThrough(lastIndex: LogIndex): void {
    const { appliedIndex, core } = this.#deps.replica;
    const start = Math.max(appliedIndex, this.#indexedThrough) + 1;
    for (const { type, data, index } of core.listEntries(start, lastIndex + 1)) {
      if (type !== EntryType.Normal || data.length === 0) continue;
      for (const envelope of listEnvelopesOfEntry(data)) {
        const idempotency = readWriteIdempotency(envelope);
        if (idempotency !== undefined) this.#entries.getOrInsert(identify(idempotency), index);
      }
    }
    this.#indexedThrough = lastIndex;
  }

  /** Forgets the log. Call when the replica gains or loses the lead. */
  reset(): void {
    this.#marks = [];
    this.#indexedThrough = 0;
    this.#entries.clear();
    for (const { done } of this.#retries.splice(0)) done(UNDECIDED);
  }

  /** Takes over a write if it is a retry, and then calls `done`. Returns whether it has. */
  takeRetry(envelope: Uint8Array, deadlineMs: number, done: Respond<WriteResponse>): boolean {
    const idempotency = readWriteIdempotency(envelope);
    if (idempotency === undefined) return false;
    // A retry that arrives just after its first copy was applied would join the backlog too.
    const replayed = this.#replay(idempotency);
    if (replayed !== undefined) {
      done(replayed);
      return true;
    }
    const index = this.#entries.get(identify(idempotency));
    if (index === undefined) return false;
    // The envelope may belong to a reused network buffer.
    const fingerprint = idempotency.fingerprint.slice();
    this.#retries.push({ idempotency: { ...idempotency, fingerprint }, index, deadlineMs, done });
    return true;
  }

  /** Takes over the retries in a batch. Returns the other writes, if there are any. */
  takeRetries(batch: BatchRest, deadlineMs: number): BatchRest | undefined {
    const responses = new Array<WriteResponse | Failure>(batch.count);
    let left = batch.count;
    const finish = (position: number, response: WriteResponse | Failure) => {
      responses[position] = response;
      if (--left === 0) batch.done(joinResponses(responses));
    };
    const rest = [...[...envelopesIn(batch.bytes)].entries()].filter(([position, envelope]) =>
      !this.takeRetry(envelope, deadlineMs, (response) => finish(position, response))
    );
    if (rest.length === batch.count) return batch;
    if (rest.length === 0) return undefined;
    const writer = new BytesWriter();
    for (const [, envelope] of rest) writer.u32(envelope.length).raw(envelope);
    const positions = rest.map(([position]) => position);
    const done: Respond<BatchResponse> = (response) =>
      positions.forEach((position, i) => finish(position, response.ok ? response.at(i) : response));
    return { bytes: writer.view(), count: rest.length, done };
  }

  #replay(idempotency: Idempotency): WriteResponse | undefined {
    const { replica, store } = this.#deps;
    const applied = replica.serving ? store.findReplay(idempotency) : undefined;
    return applied && { ok: true, partition: replica.group, applied, timeMs: store.timeMs };
  }
}
