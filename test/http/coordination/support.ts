// A scripted node for the tests of locks and rate limits.

import { utf8Bytes } from "../../../src/base/bytes.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { waiterPrefix } from "../../../src/base/lock_keys.ts";
import { RequestHeaders } from "../../../src/http/request_headers.ts";
import { ConnectionBudget } from "../../../src/node/connection_budget.ts";
import { NodeDigest } from "../../../src/platform/deno/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

export const PREFIX = "{lock/job}/";

/** Returns the queue entry with this fencing token. */
export function entryOf(token, key = waiterPrefix(PREFIX, token)) {
  return {
    key,
    createRevision: token,
    revision: token,
    value: "1",
    contentType: "application/json",
    expiresAtMs: 900,
  };
}

/** Returns the response to a write with this result. By default it succeeds at revision 20. */
export function written(result = {}, replayed = false) {
  const applied = {
    result: { kind: "txn", succeeded: true, revision: 20, results: [], ...result },
    replayed,
  };
  return { ok: true, applied, timeMs: 100 };
}

/** A node with one wait queue, which only the test changes. `scripts` override its responses. */
export class QueueNode {
  valueSizeBytesMax = 100;
  clock = new VirtualClock();
  scripts = { write: [], scanPage: [], read: [] };
  writes = [];
  scans = [];
  waits = [];
  stopListeners = new Set();

  constructor(...tokens) {
    this.entries = tokens.map((token) => entryOf(token));
  }

  /** The first operation of each write so far. */
  get operations() {
    return this.writes.map(({ command }) => command.then[0].kind).join();
  }

  /** The dependencies of a route on this node. */
  get host() {
    return {
      service: this,
      clock: this.clock,
      digest: new NodeDigest(),
      requestTimeoutMs: 70,
      responseBudget: { connections: new ConnectionBudget() },
    };
  }

  levelOf() {
    return NEWEST_LEVEL;
  }

  partitionOf() {
    return 7;
  }

  write(command, idempotency, options) {
    this.writes.push({ command, idempotency, options });
    return this.scripts.write.shift() ?? written();
  }

  scanPage(partition, { start, end, reverse, limit }, bounds) {
    this.scans.push(bounds);
    const all = this.entries.filter(({ key }) => key >= start && key < end).sort((a, b) =>
      a.key < b.key ? -1 : 1
    );
    const records = (reverse ? all.reverse() : all).slice(0, limit);
    const resume = all.length > limit ? records.at(-1).key : undefined;
    return this.scripts.scanPage.shift() ??
      { ok: true, partition, appliedIndex: 30, records, resume };
  }

  read(key) {
    const record = this.entries.find((entry) => entry.key === key);
    return this.scripts.read.shift() ?? { ok: true, record, timeMs: 100 };
  }

  events(partition, position, { key }) {
    const { promise, resolve } = Promise.withResolvers();
    const wait = { partition, position, key, resolve, isCancelled: false };
    this.waits.push(wait);
    return { result: promise, cancel: () => wait.isCancelled = true };
  }

  onCutOffChange() {
    return () => {};
  }

  onStopping(listener) {
    this.stopListeners.add(listener);
    return () => this.stopListeners.delete(listener);
  }

  /** Leaves only these tokens in the queue, and wakes the waiter. */
  change(...tokens) {
    this.entries = tokens.map((token) => entryOf(token));
    this.waits.at(-1).resolve({ ok: true });
    return this.clock.advance();
  }
}

/** Sends a JSON document to a route. */
export function post(route, document, headers = {}, client = undefined) {
  const body = utf8Bytes(JSON.stringify(document));
  return route.handle(document, {
    headers: new RequestHeaders(new Headers(headers)),
    body,
    client,
  });
}
