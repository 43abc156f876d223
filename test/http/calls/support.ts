// A scripted node and gate for the tests of `POST /calls`.

import { utf8Bytes } from "../../../src/base/bytes.ts";
import { ResponseBudget } from "../../../src/node/api/response_budget.ts";
import { NodeDigest } from "../../../src/platform/deno/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { BufferBudget } from "../../../src/node/buffer_budget.ts";

export const SESSION = "0123456789abcdef0123456789abcdef";
/** A call that takes the general path, and one that takes the fast path. */
export const GENERAL = ["GET", "/other", 9];
export const FAST = ["GET", "/key/k", 9];

/** Returns the response to a read that finds this value. */
export function found(value) {
  const record = { key: "k", value, revision: 3, createRevision: 2, contentType: "text/plain" };
  return { ok: true, record, appliedIndex: 8, timeMs: 0 };
}

/** Returns the dependencies of a call. Reads, writes and requests wait for the test's response. */
export function createDeps() {
  const clock = new VirtualClock();
  const seen = {
    reads: [],
    writes: [],
    asked: [],
    counted: [],
    slow: [],
    logged: [],
    malformed: 0,
  };
  const stopListeners = new Set();
  const pending = (list, fields) =>
    list[list.push({ ...fields, ...Promise.withResolvers() }) - 1].promise;
  const service = {
    hasMap: true,
    clusterId: "c",
    valueSizeBytesMax: 4,
    partitionOf: () => 7,
    read: (key, options) => pending(seen.reads, { key, options }),
    readStale: (key, bounds) => pending(seen.reads, { key, bounds }),
    write: (command, idempotency) => pending(seen.writes, { command, idempotency }),
    meters: { recordResponse: (...given) => seen.counted.push(given) },
    slowRequests: {
      isSlow: (durationMs) => durationMs >= 100,
      record: (slow) => seen.slow.push(slow),
    },
    onStopping(listener) {
      stopListeners.add(listener);
      return () => stopListeners.delete(listener);
    },
  };
  const gate = {
    isFree: () => true,
    countMalformed: () => void seen.malformed++,
    ask: (request, signal) => pending(seen.asked, { request, signal }),
  };
  const log = { log: (_level, _message, { method }) => seen.logged.push(method) };
  const responseBudget = new ResponseBudget(clock, new BufferBudget(Infinity));
  const bodies = { read: ({ text }) => utf8Bytes(text) };
  const host = { service, clock, log, responseBudget, bodies, digest: new NodeDigest() };
  const request = { url: "http://node/calls", headers: new Headers() };
  const client = { name: "me", signal: new AbortController().signal };
  return { host, gate, request, client, service, clock, seen, stopListeners };
}

export function jsonResponse(text, headers = {}) {
  return new Response(text, { headers: { "content-type": "application/json", ...headers } });
}
