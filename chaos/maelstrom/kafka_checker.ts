// Checker for append-only logs, based on Jepsen's Kafka checker. It verifies that:
//
// - each offset holds one message, and each message has one offset;
// - the offsets returned to one producer increase;
// - a poll returns messages in order and without gaps;
// - every acknowledged message appears in the final reads. There is no recency requirement.

import type { Json } from "../../checker/mod.ts";
import type { RecordedCall, Violation } from "../workloads/types.ts";
import { inputValue } from "./calls.ts";
import { canonicalJson, type Fields } from "./json.ts";

/** Messages returned by one poll, by key. */
export type Polled = Readonly<
  Record<string, readonly (readonly [offset: number, message: Json])[]>
>;

export interface LogCalls {
  /** Sends. The input is a key and a message; the output is an offset. */
  readonly sends: readonly RecordedCall[];
  /** Polls. The input is an offset per key; the output is a {@linkcode Polled}. */
  readonly polls: readonly RecordedCall[];
  /** Final reads, each of which covers a complete log after the workload has stopped. */
  readonly finals: readonly RecordedCall[];
  /** True if the final reads completed, so that a message missing from them is lost. */
  readonly isComplete: boolean;
}

interface LogRecord {
  readonly offset: number;
  readonly text: string;
  /** A call that observed the message at this offset. */
  readonly call: RecordedCall;
}

function keyOf({ input }: RecordedCall): string {
  return String((input as Fields).key);
}

function polledOf({ outcome }: RecordedCall): Polled {
  return outcome?.type === "ok" ? outcome.output as Polled : {};
}

/** The observed contents of one key's log. */
class Log {
  readonly #key: string;
  readonly #byOffset = new Map<number, LogRecord>();
  readonly #byText = new Map<string, LogRecord>();
  readonly violations: Violation[] = [];
  #offsets: readonly number[] | undefined;

  constructor(key: string) {
    this.#key = key;
  }

  add(place: LogRecord): void {
    const { offset, text, call } = place;
    const there = this.#byOffset.get(offset);
    if (there !== undefined && there.text !== text) {
      this.violations.push({
        anomaly: "conflicting offsets",
        message: `offset ${offset} of log ${this.#key} holds two messages: ${there.text} from ` +
          `${there.call.node}, ${text} from ${call.node}`,
        calls: [there.call.call, call.call],
      });
    }
    const before = this.#byText.get(text);
    if (before !== undefined && before.offset !== offset) {
      this.violations.push({
        message:
          `message ${text} of log ${this.#key} appears at two offsets: ${before.offset} from ` +
          `${before.call.node}, ${offset} from ${call.node}`,
        calls: [before.call.call, call.call],
      });
    }
    if (there === undefined) this.#byOffset.set(offset, place);
    if (before === undefined) this.#byText.set(text, place);
  }

  /** Returns the observed messages with offsets from `from` to `to`, inclusive. */
  between(from: number, to: number): readonly LogRecord[] {
    this.#offsets ??= [...this.#byOffset.keys()].sort((a, b) => a - b);
    return this.#offsets.filter((offset) => offset >= from && offset <= to)
      .map((offset) => this.#byOffset.get(offset)!);
  }
}

/** Checks one poll response for out-of-order and skipped offsets. */
function checkPoll(
  log: Log,
  key: string,
  from: number,
  pairs: Polled[string],
  call: RecordedCall,
): Violation | undefined {
  const offsets = pairs.map(([offset]) => offset);
  const violation = (message: string, others: readonly RecordedCall[] = []) => ({
    anomaly: "inconsistent poll",
    message: `${call.node}, polled for log ${key} from offset ${from}, ${message}`,
    calls: [...others.map((other) => other.call), call.call],
  });
  if (offsets.some((offset) => offset < from)) {
    return violation(`returned offset ${Math.min(...offsets)}`);
  }
  if (offsets.some((offset, i) => i > 0 && offset <= offsets[i - 1]!)) {
    return violation(`returned offsets that do not increase: ${offsets.join(", ")}`);
  }
  const got = new Set(offsets);
  const missing = log.between(from, offsets.at(-1) ?? -1).filter(({ offset }) => !got.has(offset));
  if (missing.length === 0) return undefined;
  const [first] = missing;
  const more = missing.length > 1 ? ` and ${missing.length - 1} more` : "";
  return violation(
    `skipped offset ${first!.offset} (message ${first!.text})${more} but returned offset ` +
      `${offsets.at(-1)}`,
    [first!.call],
  );
}

/** Checks that the offsets returned to each producer increase per key. */
function checkSends(sends: readonly RecordedCall[]): Violation[] {
  const last = new Map<string, RecordedCall>();
  return sends.flatMap((call): Violation[] => {
    if (call.outcome?.type !== "ok") return [];
    const place = `${call.process} ${keyOf(call)}`;
    const before = last.get(place);
    last.set(place, call);
    const offset = Number(call.outcome.output);
    if (before?.outcome?.type !== "ok" || offset > Number(before.outcome.output)) return [];
    return [{
      message: `log ${
        keyOf(call)
      } gave a client offset ${before.outcome.output} and then ${offset}`,
      calls: [before.call, call.call],
    }];
  });
}

/** Reports the acknowledged messages that are missing from the final reads. */
function lostMessages(
  sends: readonly RecordedCall[],
  finals: readonly RecordedCall[],
): Violation[] {
  const there = new Map<string, ReadonlySet<string>>();
  for (const call of finals) {
    for (const [key, pairs] of Object.entries(polledOf(call))) {
      there.set(key, new Set(pairs.map(([, message]) => canonicalJson(message))));
    }
  }
  return sends.flatMap((call): Violation[] => {
    const found = there.get(keyOf(call));
    if (call.outcome?.type !== "ok" || found === undefined) return [];
    const text = canonicalJson(inputValue(call));
    if (found.has(text)) return [];
    return [{
      anomaly: "lost write",
      message: `message ${text} is lost: ${call.node} acknowledged it at offset ` +
        `${call.outcome.output} of log ${keyOf(call)}, but no final read contains it`,
      calls: [call.call],
    }];
  });
}

export function checkLogs({ sends, polls, finals, isComplete }: LogCalls): Violation[] {
  const logs = new Map<string, Log>();
  const logOf = (key: string) => {
    const log = logs.get(key) ?? new Log(key);
    logs.set(key, log);
    return log;
  };
  for (const call of sends) {
    if (call.outcome?.type !== "ok") continue;
    const offset = Number(call.outcome.output);
    logOf(keyOf(call)).add({ offset, text: canonicalJson(inputValue(call)), call });
  }
  const reads = [...polls, ...finals];
  for (const call of reads) {
    for (const [key, pairs] of Object.entries(polledOf(call))) {
      for (const [offset, message] of pairs) {
        logOf(key).add({ offset, text: canonicalJson(message), call });
      }
    }
  }
  const ofPolls = reads.flatMap((call) => {
    const from = inputValue(call) as Readonly<Record<string, number>>;
    return Object.entries(polledOf(call)).flatMap(([key, pairs]) =>
      checkPoll(logOf(key), key, from[key] ?? 0, pairs, call) ?? []
    );
  });
  return [
    ...(isComplete ? lostMessages(sends, finals) : []),
    ...[...logs.values()].flatMap((log) => log.violations),
    ...ofPolls,
    ...checkSends(sends),
  ];
}
