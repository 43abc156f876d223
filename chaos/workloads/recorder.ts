// Records the history of a run: calls in memory, for checkers and charts, and events as NDJSON in
// the order of observation. As in Jepsen, a client must switch to a new process after an
// indeterminate call.

import { hideSecrets } from "../base/secrets.ts";
import type { Fault } from "../types.ts";
import type { Call, Outcome, RecordedCall } from "./types.ts";

/** Receives the lines of the history file. */
export type LineSink = (line: string) => void;

export class Recorder {
  readonly calls: RecordedCall[] = [];
  readonly counts: Record<"ok" | "fail" | "info", number> = { ok: 0, fail: 0, info: 0 };
  readonly #write: LineSink;
  readonly #now: () => number;
  readonly #open = new Set<RecordedCall>();
  /** The completed calls, in the order of their completion. */
  readonly #completed: RecordedCall[] = [];
  #sequence = 0;
  #nextProcess = 0;
  #isClosed = false;

  /** @param now milliseconds since the start of the run */
  constructor(now: () => number, write: LineSink) {
    this.#now = now;
    this.#write = write;
  }

  /** Position of the next event. */
  get position(): number {
    return this.#sequence;
  }

  /** Returns the calls that are open, or have completed since `sinceMs`, without reading the rest. */
  listSince(sinceMs: number): RecordedCall[] {
    const last = this.#completed.findLastIndex(({ doneMs }) => doneMs! < sinceMs);
    return [...this.#completed.slice(last + 1), ...this.#open];
  }

  /** Ends the history. The calls in flight stay open, and later events are dropped. */
  close(): void {
    this.#isClosed = true;
  }

  /** Allocates a new process ID. */
  process(): number {
    return this.#nextProcess++;
  }

  invoke(process: number, client: number, call: Call, node: string): RecordedCall {
    const recorded: RecordedCall = {
      process,
      client,
      node,
      ...call.workload && { workload: call.workload },
      kind: call.kind,
      input: call.input,
      ...call.isRead !== undefined && { isRead: call.isRead },
      call: this.#sequence++,
      atMs: this.#now(),
      attempts: 0,
    };
    if (!this.#isClosed) {
      this.calls.push(recorded);
      this.#open.add(recorded);
    }
    this.#event({
      process,
      type: "invoke",
      input: call.input,
      workload: call.workload,
      kind: call.kind,
      client,
      node,
      timeMs: round(recorded.atMs),
      sequence: recorded.call,
    });
    return recorded;
  }

  complete(
    recorded: RecordedCall,
    given: Outcome,
    attempts: number,
    statements: readonly string[] = [],
  ): void {
    if (this.#isClosed) return;
    // A library's error may quote its connection URL, and a system's its command.
    const outcome = given.type === "ok" ? given : { ...given, error: hideSecrets(given.error) };
    if (statements.length > 0) recorded.statements = statements;
    recorded.outcome = outcome;
    recorded.doneMs = this.#now();
    recorded.return = this.#sequence++;
    recorded.attempts = attempts;
    this.counts[outcome.type]++;
    this.#open.delete(recorded);
    this.#completed.push(recorded);
    this.#event({
      process: recorded.process,
      ...outcome,
      workload: recorded.workload,
      ...(attempts > 1 ? { attempts } : {}),
      statements: recorded.statements,
      timeMs: round(recorded.doneMs),
      sequence: recorded.return,
    });
  }

  /** Records a fault as an event of the process "nemesis", as Jepsen does. */
  fault(fault: Fault, phase: "start" | "heal"): void {
    this.#event({
      process: "nemesis",
      type: "info",
      f: `${phase}-${fault.kind}`,
      value: [...fault.targets],
      timeMs: round(this.#now()),
      sequence: this.#sequence++,
    });
  }

  #event(fields: unknown): void {
    if (!this.#isClosed) this.#write(JSON.stringify(fields));
  }
}

function round(timeMs: number): number {
  return Math.round(timeMs * 1000) / 1000;
}
