// Table-driven assertions and small fakes for tests that call one part of the HTTP API directly.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { hashTag } from "../../src/base/slot.ts";
import { RequestError } from "../../src/http/problem.ts";
import { BodyReader } from "../../src/http/request_body.ts";
import { RequestHeaders } from "../../src/http/request_headers.ts";
import { splitUrl } from "../../src/http/request_key.ts";
import { ResponseBudget } from "../../src/node/api/response_budget.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { BufferBudget } from "../../src/node/buffer_budget.ts";

export { utf8Bytes as bytes } from "../../src/base/bytes.ts";
export { drainMicrotasks } from "../sim/world/scheduler.ts";

export const digest = new NodeDigest();
export const TEXT = "text/plain; charset=utf-8";
export const SESSION_ID = "a".repeat(32);
export const FORWARD = { forward: "forward", timeoutMs: 5000 };

/** The result of a table row that expects a `RequestError`. */
class Rejection {
  constructor(code, detail) {
    this.code = code;
    this.detail = detail;
  }
}

/** Expects a `RequestError` with `code`, whose message contains `detail`. */
export function rejected(code, detail = "") {
  return new Rejection(code, detail);
}

/** Calls `run` for each row. A row has the arguments and then the result, or a `rejected()`. */
export async function assertRows(run, rows) {
  for (const [i, row] of rows.entries()) {
    const expected = row.at(-1);
    let found;
    try {
      found = await run(...row.slice(0, -1));
    } catch (error) {
      if (!(error instanceof RequestError && expected instanceof Rejection)) {
        throw new Error(`row ${i} threw`, { cause: error });
      }
      assertEquals(error.code, expected.code, `row ${i}: ${error.message}`);
      assertStringIncludes(error.message, expected.detail, `row ${i}`);
      continue;
    }
    assert(!(expected instanceof Rejection), `row ${i} was accepted`);
    assertEquals(found, expected, `row ${i}`);
  }
}

/** Returns a deep copy without the fields that are undefined. */
export function defined(value) {
  if (Array.isArray(value)) return value.map(defined);
  if (value?.constructor !== Object) return value;
  const entries = Object.entries(value).filter(([, field]) => field !== undefined);
  return Object.fromEntries(entries.map(([name, field]) => [name, defined(field)]));
}

export const toParameters = (object) => new Map(Object.entries(object));
export const toHeaders = (object = {}) => new RequestHeaders(new Headers(object));
export const repeat = (length, make) => Array.from({ length }, (_, i) => make(i));

export function createFailure(code, outcome = "none", more = {}) {
  return { ok: false, code, outcome, detail: `because of ${code}`, ...more };
}

export function createRecord(key, value = "v", more = {}) {
  return { key, value, contentType: TEXT, revision: 5, createRevision: 3, ...more };
}

/** Returns the response of a write that partition 1 applied at index 9. */
export function createWritten(result, more = {}) {
  return { ok: true, partition: 1, applied: { result, appliedIndex: 9, replayed: false, ...more } };
}

export function createPrincipal(roles, more = {}) {
  return { name: "ada", roles: new Set(roles), ...more };
}

export function createClient(more = {}) {
  return { name: "client", hasGone: false, signal: new AbortController().signal, ...more };
}

export function createRequest(method, target, headers = {}, body = undefined) {
  return new Request(`http://localhost${target}`, { method, headers, body });
}

/** Returns the context that a handler receives with `request`. */
export function createContext(request, more = {}) {
  return { ...splitUrl(request.url), client: createClient(), ...more };
}

/** Returns a log that records each line as `{ level, ...fields }` in `lines`. */
export function createLog() {
  const lines = [];
  return { lines, log: (level, _message, fields) => lines.push({ level, ...fields }) };
}

/** Returns time slices that count their pauses in `rests`. */
export function createSlices(isOver) {
  return {
    isOver,
    rests: 0,
    rest() {
      this.rests++;
      return Promise.resolve();
    },
  };
}

/**
 * Returns a service with the partitions 1 and 2, of which 2 has the keys that start with "far".
 * Each call of a function in `members` is recorded in `calls` as `[name, ...arguments]`.
 */
export function createService(members = {}) {
  const service = {
    calls: [],
    partitions: [1, 2],
    clusterId: "0123456789abcdef",
    valueSizeBytesMax: 1024 * 1024,
    partitionOf: (key) => (hashTag(key) ?? key).startsWith("far") ? 2 : 1,
    dataPartitions: () => service.partitions,
  };
  for (const [name, member] of Object.entries(members)) {
    service[name] = typeof member !== "function" ? member : (...args) => {
      service.calls.push([name, ...args]);
      return member(...args);
    };
  }
  return service;
}

/** Returns the dependencies of a route, with a service from `createService(members)`. */
export function createDeps(members = {}, clock = new VirtualClock()) {
  return {
    service: createService(members),
    clock,
    digest,
    log: createLog(),
    requestTimeoutMs: FORWARD.timeoutMs,
    bodies: new BodyReader(clock, 1000),
    responseBudget: new ResponseBudget(new VirtualClock(), new BufferBudget(Infinity)),
  };
}

/** Reads a response. The body is parsed if it is JSON. */
export async function summarize(response) {
  const { status, headers } = await response;
  const text = await (await response).text();
  const isJson = /[/+]json\b/.test(headers.get("content-type") ?? "") && text !== "";
  return { status, headers: Object.fromEntries(headers), body: isJson ? JSON.parse(text) : text };
}

/** Returns the code of a problem response, and the status of any other response. */
export async function readVerdict(response) {
  const { status, body } = await summarize(response);
  return status >= 400 ? body.code : status;
}
