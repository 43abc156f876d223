// Builds calls on `/key/KEY` and converts their responses for the checker's `kv` model.

import type { Json, KvInput } from "../../checker/mod.ts";
import { ContractError } from "../systems/api_probe.ts";
import type { Decided, Request, RequestResult } from "./session.ts";
import type { Call, Outcome } from "./types.ts";

const DECIDED: Readonly<Record<KvInput["f"], readonly number[]>> = {
  get: [200, 404],
  put: [200, 201, 204, 412],
  cas: [200, 201, 412],
  delete: [200, 404, 412],
  touch: [200, 404, 412],
};

export interface KvCallOptions {
  /** Operation kind, for statistics. Default: the input's `f`. */
  readonly kind?: string;
  /** TTL of the key, in seconds. */
  readonly ttlSeconds?: number;
  /** Maximum number of attempts. Retried writes use an idempotency key. Default: 1. */
  readonly attemptsMax?: number;
  /** If true, a write's status shows whether the key existed and is checked. Default: true. */
  readonly tellsNew?: boolean;
}

export function kvRequest(input: KvInput, ttlSeconds?: number): Request {
  const { f, key, ifMatch, ifNoneMatch } = input;
  const puts = f === "put" || f === "cas";
  const headers: Record<string, string> = {};
  if (ifMatch !== undefined) headers["If-Match"] = ifMatch === "*" ? "*" : `"${ifMatch}"`;
  if (ifNoneMatch !== undefined) headers["If-None-Match"] = "*";
  if (puts) headers["Content-Type"] = "application/json";
  const query = ttlSeconds === undefined ? "" : `?ttl=${ttlSeconds}`;
  return {
    method: puts ? "PUT" : f === "delete" ? "DELETE" : "GET",
    path: `/key/${encodeURIComponent(String(key))}${query}`,
    headers,
    ...(puts ? { body: JSON.stringify(input.value) } : {}),
    reads: f === "get",
    decided: DECIDED[f],
  };
}

/**
 * Converts a response to the model's output.
 *
 * @throws ContractError if a successful read has no value
 */
function toModelOutput(f: KvInput["f"], { status, body }: Decided, reportsNew: boolean): Json {
  const output: Record<string, Json> = reportsNew || f === "get" || status === 412
    ? { status }
    : {};
  if (typeof body.revision === "number") output.revision = body.revision;
  if (f === "get" && status === 200) {
    if (body.value === undefined) {
      throw new ContractError("GET", 'a JSON object with "value"', `200 ${JSON.stringify(body)}`);
    }
    output.value = body.value;
  }
  return output;
}

export function undecided(response: RequestResult & { kind: "refused" | "unknown" }): Outcome {
  return { type: response.kind === "refused" ? "fail" : "info", error: response.error };
}

/** Returns the applied index and partition of a response, if it has them. */
export function appliedPosition(
  { applied, partition }: { readonly applied?: number; readonly partition?: string },
): { applied?: number; partition?: string } {
  return {
    ...(applied === undefined ? {} : { applied }),
    ...(partition === undefined ? {} : { partition }),
  };
}

/** Builds a read-only GET request. */
export function getRequest(path: string, decided: readonly number[] = [200]): Request {
  return { method: "GET", path, reads: true, decided };
}

/** Builds a POST request that may modify data. */
export function postRequest(
  path: string,
  document: unknown,
  decided: readonly number[] = [200],
): Request {
  const headers = { "Content-Type": "application/json" };
  return { method: "POST", path, headers, body: JSON.stringify(document), reads: false, decided };
}

/** Builds a call from one request, sent at most `attemptsMax` times. `report` extracts the output. */
export function requestCall(
  kind: string,
  input: Json,
  request: Request,
  report: (response: Decided) => Json,
  attemptsMax?: number,
): Call {
  return {
    kind,
    input,
    async perform(session) {
      const response = await session.send(request, attemptsMax);
      if (response.kind !== "decided") return undecided(response);
      return { type: "ok", output: report(response), ...appliedPosition(response) };
    },
  };
}

export function kvCall(input: KvInput, options: KvCallOptions = {}): Call {
  const { kind = input.f, ttlSeconds, attemptsMax, tellsNew = true } = options;
  return requestCall(
    kind,
    input as unknown as Json,
    kvRequest(input, ttlSeconds),
    (response) => toModelOutput(input.f, response, tellsNew),
    attemptsMax,
  );
}

/** Builds a write that shows only that `key` still accepts writes. */
export function overwrite(key: string): Call {
  return kvCall({ f: "put", key, value: 0 }, { tellsNew: false });
}
