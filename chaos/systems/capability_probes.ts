// Probes for optional features of a store: compare-and-set, idempotency keys, increments, TTLs,
// scans, watches and locks. As in `api_probe.ts`, only the format of responses is checked.

import type { Json } from "../../checker/mod.ts";
import type { Feature } from "../types.ts";
import { sleep } from "../base/sleep.ts";

export interface ProbeResponse {
  readonly status: number;
  readonly text: string;
  /** Parsed body, or undefined if the body is not JSON. */
  readonly json: Json | undefined;
}

/** Context for probing one node, on a key that no workload uses. */
export interface Probe {
  /** A key that has never been written. */
  readonly key: string;
  /** TTL to request. The key may outlive it by up to `lateMs`. */
  readonly ttlMs: number;
  readonly lateMs: number;
  ask(
    method: string,
    path: string,
    body?: Json,
    headers?: Readonly<Record<string, string>>,
  ): Promise<ProbeResponse>;
  /** Opens a streaming response and returns its status, with the content type in `text`. */
  open(path: string): Promise<ProbeResponse>;
  fault(request: string, expected: string, response: ProbeResponse): Error;
}

const PAUSE_MS = 100;
/** Time within which a write must become visible on the node that acknowledged it. */
const VISIBLE_TIMEOUT_MS = 2000;

export function asObject(json: Json | undefined): Readonly<Record<string, Json>> {
  return typeof json === "object" && json !== null && !Array.isArray(json)
    ? json as Readonly<Record<string, Json>>
    : {};
}

/** Checks that a retried write returns its original response and is not applied again. */
async function probeIdempotency({ key, ask, fault }: Probe): Promise<void> {
  const path = `/key/${key}`;
  const create = (id: string) =>
    ask("PUT", path, 1, { "If-None-Match": "*", "Idempotency-Key": `${key}-${id}` });
  for (const [id, status] of [["a", 201], ["a", 201], ["b", 412]] as const) {
    const response = await create(id);
    if (response.status === status) continue;
    throw fault(
      `PUT ${path} with If-None-Match: * and Idempotency-Key: ${id}, sent as a, a, b`,
      "201, the same 201, and 412",
      response,
    );
  }
}

async function probeCas({ key, ask, fault }: Probe): Promise<void> {
  const path = `/key/${key}`;
  const put = await ask("PUT", path, 1);
  const { revision } = asObject(put.json);
  if (typeof revision !== "number") {
    throw fault(`PUT ${path}`, 'a JSON object with "revision": a number', put);
  }
  const match = `"${revision + 1_000_000}"`;
  const response = await ask("PUT", path, 2, { "If-Match": match });
  if (response.status === 412) return;
  throw fault(
    `PUT ${path} with If-Match: ${match}`,
    "412, because the precondition is false",
    response,
  );
}

async function probeIncrement({ key, ask, fault }: Probe): Promise<void> {
  const path = `/key/${key}`;
  const added = await ask("POST", `${path}/increment`, { by: 2 });
  if (added.status !== 200) throw fault(`POST ${path}/increment with {"by": 2}`, "200", added);
  // A stale read is the checker's concern, but a sum that never appears was not an increment.
  const endMs = performance.now() + VISIBLE_TIMEOUT_MS;
  for (;; await sleep(PAUSE_MS)) {
    const read = await ask("GET", path);
    if (Number(asObject(read.json).value) === 2) return;
    if (read.status === 404 && performance.now() < endMs) continue;
    throw fault(`GET ${path} after an increment by 2`, '200 {"value": 2}', read);
  }
}

async function probeSteps({ key, ask, fault }: Probe): Promise<void> {
  const steps = [
    { op: "put", key, value: "1 " },
    { op: "append", key, value: "2 " },
    { op: "get", key },
  ];
  const response = await ask("POST", "/steps", { steps: steps as Json });
  const { values } = asObject(response.json);
  if (Array.isArray(values) && values[2] === "1 2 ") return;
  throw fault(`runTransaction(${JSON.stringify(steps)})`, 'the third result "1 2 "', response);
}

async function probeTtl({ key, ttlMs, lateMs, ask, fault }: Probe): Promise<void> {
  const path = `/key/${key}`;
  // A server that takes the query for a part of the key would otherwise seem to expire it.
  const lasting = `${path}-lasting`;
  const created = await ask("PUT", `${lasting}?ttl=60`, 1);
  if (created.status !== 201) throw fault(`PUT ${lasting}?ttl=60`, "201", created);
  const again = await ask("PUT", lasting, 2, { "If-None-Match": "*" });
  if (again.status !== 412) {
    throw fault(`PUT ${lasting} with If-None-Match: *`, "412, because the key exists", again);
  }
  const query = `?ttl=${ttlMs / 1000}`;
  const put = await ask("PUT", path + query, 1);
  if (put.status >= 300) throw fault(`PUT ${path}${query}`, "200 or 201", put);
  const endMs = performance.now() + ttlMs + lateMs;
  for (;; await sleep(PAUSE_MS)) {
    const read = await ask("GET", path);
    if (read.status === 404) return;
    if (performance.now() > endMs) throw fault(`GET ${path} after its TTL`, "404", read);
  }
}

async function probeScan({ key, ask, fault }: Probe): Promise<void> {
  await ask("PUT", `/key/${key}`, 1);
  const path = `/keys?prefix=${key}&limit=2`;
  const response = await ask("GET", path);
  const { keys, cursor } = asObject(response.json);
  const isPage = response.status === 200 && Array.isArray(keys) && cursor !== undefined &&
    keys.every((one) => typeof asObject(one).key === "string" && "value" in asObject(one));
  if (isPage) return;
  const expected = '200 {"keys": [{"key": …, "value": …, "revision": …}], "cursor": null}';
  throw fault(`GET ${path}`, expected, response);
}

async function probeWatch({ key, open, fault }: Probe): Promise<void> {
  const path = `/watch?prefix=${key}`;
  const response = await open(path);
  if (response.status === 200 && response.text.startsWith("text/event-stream")) return;
  throw fault(`GET ${path}`, "200 and server-sent events", response);
}

async function probeLocks({ key, ask, fault }: Probe): Promise<void> {
  const options = { name: key, ttl: 1, wait: 0 };
  const taken = await ask("POST", "/lock", options);
  const { token, guard } = asObject(taken.json);
  if (taken.status !== 200 || typeof token !== "number" || guard === undefined) {
    const expected = '200 {"token": a number, "guard": a condition for POST /txn}';
    throw fault(`POST /lock with ${JSON.stringify(options)}`, expected, taken);
  }
  const released = await ask("POST", "/lock/release", { name: key, token });
  if (released.status !== 200) throw fault("POST /lock/release", "200", released);
}

/** The probe for each feature. A probe rejects with `Probe.fault` if the node lacks the feature. */
export const FEATURE_PROBES: Readonly<Partial<Record<Feature, (probe: Probe) => Promise<void>>>> = {
  cas: probeCas,
  steps: probeSteps,
  idempotency: probeIdempotency,
  sums: probeIncrement,
  ttl: probeTtl,
  scan: probeScan,
  watch: probeWatch,
  locks: probeLocks,
};
