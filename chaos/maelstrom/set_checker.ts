// Checker for grow-only sets and broadcast, based on Jepsen's set-full checker. It is stricter in
// that every element must appear in the final read of every node. It also measures stable latency:
// how long reads could still miss an element after it was known to exist.

import type { Json } from "../../checker/mod.ts";
import { quantile } from "../base/numbers.ts";
import type { Statistic } from "../types.ts";
import type { Conclusion, RecordedCall, Violation } from "../workloads/types.ts";
import { inputValue } from "./calls.ts";
import { canonicalJson } from "./json.ts";

/** Maximum number of nodes or elements listed in one message. */
const NAMED_MAX = 5;

interface Read {
  readonly call: RecordedCall;
  readonly elements: ReadonlySet<string>;
}

interface Element {
  readonly text: string;
  readonly add: RecordedCall;
  /** Earliest time at which the element was acknowledged or returned by a read. */
  knownMs: number;
  lastMissedMs: number;
}

function listOf(texts: readonly string[]): string {
  const more = texts.length - NAMED_MAX;
  return texts.slice(0, NAMED_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
}

/** Reports the elements that appear more than once in a read. */
function repeated(call: RecordedCall, elements: readonly Json[]): Violation[] {
  const seen = new Set<string>();
  const twice = new Set<string>();
  for (const element of elements) {
    const text = canonicalJson(element);
    if (seen.has(text)) twice.add(text);
    seen.add(text);
  }
  if (twice.size === 0) return [];
  return [{
    anomaly: "duplicated write",
    message: `a read of ${call.node} contains ${listOf([...twice])} twice`,
    calls: [call.call],
  }];
}

/**
 * Checks for lost, duplicated and unexpected elements.
 *
 * @param calls adds (the value is the element) and reads (the output lists all elements)
 * @param noun the word for an element in messages, such as "message"
 * @param isComplete true if the final reads were made, so that a missing element is lost
 */
export function checkElements(
  calls: readonly RecordedCall[],
  isAdd: (call: RecordedCall) => boolean,
  noun: string,
  isComplete: boolean,
): Conclusion {
  const reads: Read[] = [];
  const violations: Violation[] = [];
  const elements = new Map<string, Element>();
  for (const call of calls) {
    const { outcome, doneMs = Infinity } = call;
    if (isAdd(call)) {
      const text = canonicalJson(inputValue(call));
      const knownMs = outcome?.type === "ok" ? doneMs : Infinity;
      elements.set(text, { text, add: call, knownMs, lastMissedMs: -Infinity });
    } else if (outcome?.type === "ok" && Array.isArray(outcome.output)) {
      const list = outcome.output as readonly Json[];
      violations.push(...repeated(call, list));
      reads.push({ call, elements: new Set(list.map(canonicalJson)) });
    }
  }
  for (const { call, elements: seen } of reads) {
    for (const text of seen) {
      const element = elements.get(text);
      if (element !== undefined) element.knownMs = Math.min(element.knownMs, call.doneMs!);
      else {
        violations.push({
          anomaly: "value never written",
          message: `${call.node} returned ${text}, which no client sent`,
          calls: [call.call],
        });
      }
    }
  }
  for (const { call, elements: seen } of reads) {
    for (const element of elements.values()) {
      if (call.atMs > element.knownMs && !seen.has(element.text)) {
        element.lastMissedMs = Math.max(element.lastMissedMs, call.atMs);
      }
    }
  }
  const last = new Map(reads.map((read) => [read.call.node, read]));
  const known = [...elements.values()].filter(({ knownMs }) => knownMs < Infinity);
  const lost = !isComplete ? [] : known.map((element) => ({
    element,
    // A read that started before the element was known may omit it.
    by: [...last.values()].filter(({ call, elements: seen }) =>
      call.atMs > element.knownMs && !seen.has(element.text)
    ),
  })).filter(({ by }) => by.length > 0);
  violations.push(...lost.map(({ element, by }): Violation => ({
    anomaly: "lost write",
    message: `the ${noun} ${element.text}, ${
      element.add.outcome?.type === "ok" ? "acknowledged" : "received"
    } by ${element.add.node}, is missing from the final read of ${
      listOf(by.map(({ call }) => call.node))
    }`,
    calls: [element.add.call, ...by.map(({ call }) => call.call)],
  })));
  const holds = `all ${known.length.toLocaleString("en")} ${noun}s are on every node`;
  return {
    violations,
    holds,
    ...(isComplete ? {} : { undecided: "there were no final reads" }),
    figures: [latencyFigure(known, noun)],
  };
}

function latencyFigure(known: readonly Element[], noun: string): Statistic {
  const tookMs = known.map(({ knownMs, lastMissedMs }) => Math.max(0, lastMissedMs - knownMs))
    .sort((a, b) => a - b);
  const at = (share: number) => Math.round(quantile(tookMs, share) || 0);
  return {
    label: `until all reads include a new ${noun}`,
    value: `${at(0.5)} ms`,
    note: `median · p95 ${at(0.95)} ms · p99 ${at(0.99)} ms · max ${at(1)} ms`,
  };
}
