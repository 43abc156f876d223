// Client-side request batching for `POST /calls` (see `docs/reference/http-api.md`), similar to
// Nagle's algorithm.
//
// Calls to one node share a batch if they start in the same event loop turn, or while the previous
// batch awaits its first response. A single call on an idle queue is sent without delay. Each call
// keeps its own deadline, signal, sequence number and response (invariants: sequence-per-call,
// calls-end-independently). Retries are handled in `call_executor.ts`.

import type { Alarm, Alarms } from "./deadline_timer.ts";
import { AttemptTimeout } from "./attempt.ts";
import { type Attempt, isWrite } from "./call.ts";
import type { Carried, LineReceiver } from "./batch_framing.ts";
import type { Carrier } from "./batch_transport.ts";
import { elementSlices, memberSlices } from "../encoding/json_slices.ts";
import { onAbort } from "./on_abort.ts";
import { PontoonError } from "../error.ts";
import { NeverSent } from "./connect_errors.ts";
import type { Answer } from "./retry_policy.ts";

/**
 * Maximum number of batches per queue that await a first response. More would make batches smaller.
 */
const UNANSWERED_MAX = 1;
/**
 * The same limit for long polls. Browsers allow six connections per host, and other calls need
 * some.
 */
const WAITS_MAX = "document" in globalThis || "importScripts" in globalThis ? 2 : Infinity;
/** A batch stops blocking the next one after twice the average latency, but no sooner than this. */
const PATIENCE_MS_MIN = 5;
/**
 * Number of microtask steps without a new call after which a batch is sent. Responses that arrive
 * together trigger new calls a few steps apart, and those should share a batch.
 */
const QUIET_STEPS = 8;
const CALLS_MAX = 500;
/** Maximum length of a batch, in characters. */
const LINE_LENGTH_MAX = 256 * 1024;

/** Wire format of one call's response in `POST /calls`. */
type AnswerParts = readonly [
  place: number,
  status: number,
  applied: number,
  document: unknown,
  retryAfterSeconds?: number,
  /** Raw body, sent instead of `document` if the JSON contains line breaks. */
  text?: string,
];

/** Response to one call of a batch. */
class LineAnswer implements Answer {
  readonly #line: string;
  readonly #index: number;
  readonly #parts: AnswerParts;

  constructor(line: string, index: number, parts: AnswerParts) {
    this.#line = line;
    this.#index = index;
    this.#parts = parts;
  }

  get status(): number {
    return this.#parts[1];
  }

  get applied(): number {
    return this.#parts[2];
  }

  get document(): unknown {
    const [, , , document, , text] = this.#parts;
    return text === undefined ? document : JSON.parse(text);
  }

  get retryAfterMs(): number {
    return (this.#parts[4] ?? 0) * 1000;
  }

  /** The body exactly as the node sent it. */
  get text(): string {
    if (this.#parts[5] !== undefined) return this.#parts[5];
    const answers = memberSlices(this.#line).get("answers")!;
    const { start } = elementSlices(this.#line, answers.start)[this.#index];
    const document = elementSlices(this.#line, start)[3];
    return this.#line.slice(document.start, document.end);
  }
}

type Settled = Answer | Promise<Answer>;

/** A batched call that awaits its response. */
class Waiting {
  readonly attempt: Attempt;
  /** The call, encoded for `POST /calls`. */
  readonly text: string;
  readonly #resolve: (answer: Settled) => void;
  readonly #reject: (reason: unknown) => void;
  readonly #forget: (() => void) | undefined;
  /** Batch in which the call was sent, or undefined while it is queued. */
  line: Line | undefined = undefined;
  isOver = false;

  constructor(
    attempt: Attempt,
    text: string,
    resolve: (answer: Settled) => void,
    reject: (reason: unknown) => void,
  ) {
    this.attempt = attempt;
    this.text = text;
    this.#resolve = resolve;
    this.#reject = reject;
    const { signal } = attempt;
    this.#forget = signal && onAbort(signal, () => this.fail(signal.reason));
  }

  answer(answer: Settled): void {
    this.#resolve(answer);
    this.#end(false);
  }

  /** Rejects the call. A call that is still queued fails with `NeverSent`, as it had no effect. */
  fail(reason: unknown): void {
    if (this.isOver) return;
    const isUnsent = this.line === undefined && !(reason instanceof PontoonError);
    this.#reject(isUnsent ? new NeverSent(reason) : reason);
    this.#end(reason instanceof AttemptTimeout);
  }

  #end(isLate: boolean): void {
    this.isOver = true;
    this.#forget?.();
    this.line?.left(isLate);
  }
}

interface LaneParts {
  readonly alarms: Alarms;
  readonly carrier: Carrier;
  /** Sends an attempt as a separate HTTP request. */
  alone(attempt: Attempt): Promise<Answer>;
}

const NO_CALLS: readonly Waiting[] = [];

/** A batch in flight. It lives until all of its calls have finished. */
class Line implements LineReceiver {
  /** Calls of the batch. Cleared at the end, so that a lingering reference does not retain them. */
  calls: readonly Waiting[];
  readonly #lane: Lane;
  readonly #parts: LaneParts;
  readonly #sentMs = performance.now();
  readonly #carried: Carried;
  #open: number;
  #isAnyLate = false;
  /** Timer after which this batch stops blocking the next one. */
  #patience: Alarm | undefined;

  constructor(
    lane: Lane,
    parts: LaneParts,
    calls: readonly Waiting[],
    text: string,
    patienceMs: number,
  ) {
    this.calls = calls;
    this.#lane = lane;
    this.#parts = parts;
    this.#open = calls.length;
    for (const one of calls) one.line = this;
    this.#patience = parts.alarms.set(this.#sentMs + patienceMs, () => this.#letNextGo());
    this.#carried = parts.carrier.carry(lane.url, text, calls.length, this);
  }

  answered(answers: readonly (readonly unknown[])[], text: string): void {
    const { calls } = this;
    if (calls.length === 0) return;
    const { node } = calls[0].attempt;
    if (this.#patience !== undefined) this.#lane.took(performance.now() - this.#sentMs);
    let bestStatus = Infinity;
    for (let i = 0; i < answers.length; i++) {
      const parts = answers[i] as AnswerParts;
      const [place, status] = parts;
      bestStatus = Math.min(bestStatus, status);
      const one = calls[place];
      if (one === undefined || one.isOver) continue;
      // Status 0 means that the call was executed but its response does not fit in a batch, so the
      // call is resent separately.
      const { call } = one.attempt;
      if (status === 0 && isWrite(call.request)) call.outcome.recordEffect();
      one.answer(
        status === 0 ? this.#parts.alone(one.attempt) : new LineAnswer(text, i, parts),
      );
    }
    node.heard(bestStatus, this.#sentMs, this.#lane.isForWaits);
    if (!this.#lane.isForWaits) this.#letNextGo();
  }

  refused(answer: Answer): void {
    const { calls } = this;
    calls[0]?.attempt.node.heard(answer.status, this.#sentMs, this.#lane.isForWaits);
    for (const one of calls) if (!one.isOver) one.answer(answer);
  }

  lost(error: unknown): void {
    for (const one of this.calls) one.fail(error);
  }

  /** Records that one of the calls has finished. `isLate` is true if it timed out. */
  left(isLate: boolean): void {
    this.#isAnyLate ||= isLate;
    if (--this.#open > 0) return;
    this.#carried.abandon(this.#isAnyLate);
    this.calls = NO_CALLS;
    this.#lane.ended(this);
    this.#letNextGo();
  }

  #letNextGo(): void {
    if (this.#patience === undefined) return;
    this.#parts.alarms.cancel(this.#patience);
    this.#patience = undefined;
    this.#lane.goOn();
  }
}

/** Batching queue for one kind of call to one node. */
class Lane {
  readonly #parts: LaneParts;
  readonly url: string;
  readonly #head: string;
  readonly isForWaits: boolean;
  #waiting: Waiting[] = [];
  readonly #underWay = new Set<Line>();
  #unanswered = 0;
  /** Moving average of the time until a batch's first response. */
  #usualMs = 0;
  #isLeaving = false;
  /**
   * Timer for the earliest deadline. A timer per call would cost more than the rest of the
   * batching.
   */
  #alarm: Alarm | undefined;

  constructor(parts: LaneParts, url: string, head: string, isForWaits: boolean) {
    this.#parts = parts;
    this.url = url;
    this.#head = head;
    this.isForWaits = isForWaits;
  }

  add(waiting: Waiting): void {
    this.#waiting.push(waiting);
    const { deadlineMs } = waiting.attempt;
    if (this.#alarm === undefined || deadlineMs < this.#alarm.atMs) this.#expireAt(deadlineMs);
    this.#sendNext();
  }

  close(reason: PontoonError): void {
    for (const one of this.#open()) one.fail(reason);
  }

  #open(): Waiting[] {
    return [this.#waiting, ...Array.from(this.#underWay, ({ calls }) => calls)].flat();
  }

  #expireAt(atMs: number): void {
    this.#cancelAlarm();
    this.#alarm = this.#parts.alarms.set(atMs, () => {
      this.#alarm = undefined;
      let nextMs = Infinity;
      for (const one of this.#open()) {
        if (one.isOver) continue;
        const { deadlineMs } = one.attempt;
        if (deadlineMs > atMs) nextMs = Math.min(nextMs, deadlineMs);
        else one.fail(new AttemptTimeout());
      }
      if (nextMs < Infinity) this.#expireAt(nextMs);
    });
  }

  #cancelAlarm(): void {
    if (this.#alarm !== undefined) this.#parts.alarms.cancel(this.#alarm);
    this.#alarm = undefined;
  }

  /** Schedules the next batch if calls are queued and the in-flight limit allows it. */
  #sendNext(): void {
    const unansweredMax = this.isForWaits ? WAITS_MAX : UNANSWERED_MAX;
    if (this.#isLeaving || this.#waiting.length === 0 || this.#unanswered >= unansweredMax) return;
    this.#isLeaving = true;
    this.#leave();
  }

  /** Waits until no more calls arrive in this turn, and then sends a batch. */
  async #leave(): Promise<void> {
    for (let quiet = 0, count = 0; quiet < QUIET_STEPS; quiet++) {
      await undefined;
      if (this.#waiting.length > count) quiet = 0;
      count = this.#waiting.length;
    }
    this.#isLeaving = false;
    const calls: Waiting[] = [];
    let length = 0;
    let taken = 0;
    for (const one of this.#waiting) {
      // Skip calls that timed out or were aborted while queued.
      if (!one.isOver) {
        length += one.text.length;
        if (calls.length === CALLS_MAX || length > LINE_LENGTH_MAX && calls.length > 0) break;
        calls.push(one);
      }
      taken++;
    }
    this.#waiting = taken === this.#waiting.length ? [] : this.#waiting.slice(taken);
    if (calls.length > 0) this.#send(calls);
    else this.#rest();
  }

  #send(calls: readonly Waiting[]): void {
    this.#unanswered++;
    // Bound the wait, so that a partition without a quorum does not block the others.
    const patienceMs = this.isForWaits ? Infinity : Math.max(PATIENCE_MS_MIN, 2 * this.#usualMs);
    const text = `${this.#head}${calls.map(({ text }) => text).join()}]}`;
    this.#underWay.add(new Line(this, this.#parts, calls, text, patienceMs));
  }

  /** Records the time until a batch's first response. */
  took(durationMs: number): void {
    this.#usualMs += 0.1 * (durationMs - this.#usualMs);
  }

  /** Records that a batch no longer blocks the next one. */
  goOn(): void {
    this.#unanswered--;
    this.#sendNext();
  }

  ended(line: Line): void {
    this.#underWay.delete(line);
    this.#rest();
  }

  /** Cancels the deadline timer when idle, so that it does not keep the process alive. */
  #rest(): void {
    if (this.#underWay.size === 0 && this.#waiting.length === 0) this.#cancelAlarm();
  }
}

export class Gatherer {
  readonly #parts: LaneParts;
  readonly #sessionId: string;
  /** Queues by node URL, indexed by kind of call. */
  readonly #lanes = new Map<string, Lane[]>();

  constructor(parts: LaneParts, sessionId: string) {
    this.#parts = parts;
    this.#sessionId = sessionId;
  }

  /**
   * Queues an attempt, encoded as `text`, and returns its response. Rejects with `AttemptTimeout`,
   * the signal's reason or the connection error, or with `NeverSent` if the call was still queued.
   */
  send(attempt: Attempt, text: string): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const { signal } = attempt;
      if (signal?.aborted) return reject(new NeverSent(signal.reason));
      this.#laneOf(attempt).add(new Waiting(attempt, text, resolve, reject));
    });
  }

  /** Fails all pending calls and closes the streams. */
  close(reason: PontoonError): Promise<void> {
    for (const lane of [...this.#lanes.values()].flat()) lane.close(reason);
    return this.#parts.carrier.close();
  }

  /**
   * Returns the queue for an attempt. Reads have their own queues, so that they do not wait for
   * fsyncs.
   */
  #laneOf({ call: { request, ticket }, node: { url }, forward }: Attempt): Lane {
    let lanes = this.#lanes.get(url);
    if (lanes === undefined) this.#lanes.set(url, lanes = []);
    const hasSession = ticket !== undefined;
    const isWait = request.waitMs !== undefined;
    return lanes[(isWait ? 4 : hasSession ? 2 : 0) + (forward ? 1 : 0)] ??= new Lane(
      this.#parts,
      url,
      `${hasSession ? `"session":"${this.#sessionId}",` : ""}${
        forward ? "" : '"forward":"never",'
      }"calls":[`,
      isWait,
    );
  }
}
