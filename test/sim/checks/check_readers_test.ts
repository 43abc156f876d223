// Tests the checks of scans, stale reads and watches on small constructed histories.

import { assertEquals, assertStringIncludes } from "@std/assert";
import type { KvInput, KvOutput } from "../../../checker/mod.ts";
import type { RecordedCall } from "../workloads/clients.ts";
import { checkHistory } from "./check_history.ts";
import { findReaderViolation, type ReaderObservations } from "./check_readers.ts";
import type { SeenPage, SeenStale } from "../workloads/readers.ts";
import type { WatchSession } from "../workloads/watchers.ts";

const CALM = { lastElectionMs: 0 };
const PARTITION = 1;

/** Builds sequential acknowledged writes of 10 ms each, with the given revisions. */
function writes(...steps: readonly [revision: number, input: KvInput][]): RecordedCall[] {
  return steps.map(([revision, input], i) => ({
    history: "kv",
    callMs: 100 * i,
    returnMs: 100 * i + 10,
    ttlMs: undefined,
    respondedBy: PARTITION,
    operation: {
      process: i,
      call: 10 * i,
      return: 10 * i + 1,
      input,
      output: { status: 201, revision } satisfies KvOutput,
      applied: revision,
    },
  }));
}

const put = (key: string, value: string): KvInput => ({ f: "put", key, value });
const TWO_KEYS = writes([5, put("k0", "a")], [6, put("k1", "b")]);

function seen(observations: Partial<ReaderObservations>): ReaderObservations {
  return { pages: [], stale: [], watchers: [], ...observations };
}

const PAGE: SeenPage = {
  call: 100,
  return: 101,
  reverse: false,
  limit: 3,
  behind: undefined,
  records: [{ key: "k0", value: "a", revision: 5 }, { key: "k1", value: "b", revision: 6 }],
  isLast: true,
  applied: { [PARTITION]: 6 },
};

Deno.test("judge() detects a key missing from a scan", () => {
  assertEquals(checkHistory(TWO_KEYS, CALM, seen({ pages: [PAGE] })).failure, undefined);
  const short = { ...PAGE, records: PAGE.records.slice(0, 1) };
  const { failure } = checkHistory(TWO_KEYS, CALM, seen({ pages: [short] }));
  assertEquals(failure?.invariant, "linearizable");
  // A page that ends before the key does not cover it.
  const first = { ...short, isLast: false };
  assertEquals(checkHistory(TWO_KEYS, CALM, seen({ pages: [first] })).failure, undefined);
});

Deno.test("findReaderFlaw() detects duplicate or misordered keys in a scan", () => {
  const violationOf = (page: SeenPage) =>
    findReaderViolation(seen({ pages: [page] }), TWO_KEYS)?.message;
  assertEquals(violationOf(PAGE), undefined);
  assertStringIncludes(
    violationOf({ ...PAGE, behind: "k0" }) ?? "",
    "ascending scan returned k0 after k0",
  );
  assertStringIncludes(
    violationOf({ ...PAGE, reverse: true }) ?? "",
    "descending scan returned k1 after k0",
  );
  assertStringIncludes(violationOf({ ...PAGE, limit: 1 }) ?? "", "a page with limit 1 has 2");
});

const READ: SeenStale = {
  call: 100,
  return: 101,
  callMs: 300,
  key: "k0",
  partition: PARTITION,
  record: { key: "k0", value: "a", revision: 5 },
  status: 200,
  index: 5,
  fromLeader: false,
  ageMs: 200,
  maxStalenessMs: 250,
  minApplied: undefined,
};

Deno.test("findReaderFlaw() detects stale reads that violate their guarantees", () => {
  const violationOf = (read: SeenStale) =>
    findReaderViolation(seen({ stale: [read] }), TWO_KEYS)?.invariant;
  // Revision 6 was acknowledged at 110 ms: 190 ms before the read.
  assertEquals(violationOf(READ), undefined);
  assertEquals(violationOf({ ...READ, ageMs: 100 }), "no older than promised");
  assertEquals(violationOf({ ...READ, maxStalenessMs: 150 }), "no older than promised");
  assertEquals(violationOf({ ...READ, minApplied: 6 }), "sessions never run backwards");
  assertEquals(violationOf({ ...READ, record: undefined }), "a stale read returns a past state");
  const other = { key: "k0", value: "c", revision: 5 };
  assertEquals(violationOf({ ...READ, record: other }), "a stale read returns a past state");
});

Deno.test("findReaderFlaw() detects missing and duplicate watch events", () => {
  const event = (key: string, value: string, revision: number) =>
    ({ kind: "put", key, value, revision, subIndex: 0 }) as const;
  const violationOf = (...sessions: WatchSession[]) => {
    const watcher = { prefix: "k", sessions: new Map([[PARTITION, sessions]]) };
    return findReaderViolation(seen({ watchers: [watcher] }), TWO_KEYS)?.message;
  };
  const [first, second] = [event("k0", "a", 5), event("k1", "b", 6)];
  const after = { revision: 4, subIndex: Infinity };
  assertEquals(violationOf({ connection: 1, after, events: [first, second] }), undefined);
  assertStringIncludes(violationOf({ connection: 1, after, events: [second] }) ?? "", "gap");
  // Responses to `POST /calls` name no partition, so this key may belong to another one.
  const unplaced = TWO_KEYS.map((call, i) => i === 0 ? { ...call, respondedBy: undefined } : call);
  const elsewhere = { connection: 1, after, events: [second] };
  const watcher = { prefix: "k", sessions: new Map([[PARTITION, [elsewhere]]]) };
  assertEquals(findReaderViolation(seen({ watchers: [watcher] }), unplaced), undefined);
  const again = violationOf(
    { connection: 1, after, events: [first] },
    { connection: 2, events: [first, second] },
  );
  assertStringIncludes(again ?? "", "repeated");
});
