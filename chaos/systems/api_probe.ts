// Probes a system's HTTP API before the workload starts, so that a bug in an adapter is not
// reported as a consistency violation. Only the format of responses is checked here. Stale or lost
// values are left to the checker.

import type { Json } from "../../checker/mod.ts";
import { asObject, FEATURE_PROBES, type Probe, type ProbeResponse } from "./capability_probes.ts";
import type { Feature, System, SystemNode, TtlBehaviour } from "../types.ts";
import { sleep } from "../base/sleep.ts";

/** A response that does not conform to the API. It indicates an adapter bug, not a violation. */
export class ContractError extends Error {
  override name = "ContractError";

  constructor(
    place: string,
    expected: string,
    got: string,
    fault = "the adapter does not conform to the API",
  ) {
    super(`${fault}: ${place}: expected ${expected}; got ${got}`);
  }
}

/** Optional behaviours that the probe detected. */
export interface ProbeResult {
  /** True if a PUT returns 201 for a new key and 200 for an existing key. */
  readonly tellsNew: boolean;
  /**
   * True if writes are deduplicated by idempotency key. Probed only with conditions or
   * transactions.
   */
  readonly repeats: boolean;
}

/** Statuses that prove nothing: a follower may always reject, and a starting node may fail. */
const UNDECIDED: readonly number[] = [421, 429, 500, 502, 503, 504];
/** Those of them that ask the client to try again, and so do not show that a route is missing. */
const TRANSIENT: readonly number[] = UNDECIDED.filter((status) => status !== 500);
/** Time allowed for at least one node to complete the probe. */
const SERVE_TIMEOUT_MS = 15_000;
const REQUEST_TIMEOUT_MS = 5000;
/**
 * Number of probes that may fail on a feature alone before it counts as unsupported. Many servers
 * drop the connection or return 500 on an unknown route. A transient failure does not count.
 */
const FEATURE_ATTEMPTS_MAX = 6;
/** Time for which a run probes an optional feature that gets no definite response. */
const FEATURE_TIMEOUT_MS = 4000;
const PAUSE_MS = 100;
/** Maximum length of a response body quoted in an error. */
const TEXT_CHARACTERS_MAX = 160;
const KEY_PREFIX = "contract";
/** TTL parameters for a system that declares none. */
const LEASES: TtlBehaviour = { ttlMs: [300], lateMs: 1200 };

function formatResponse({ status, text }: ProbeResponse): string {
  const line = text.trim().replaceAll(/\s+/g, " ");
  const body = line.length > TEXT_CHARACTERS_MAX ? `${line.slice(0, TEXT_CHARACTERS_MAX)}…` : line;
  return `${status} ${body === "" ? "without a body" : body}`;
}

class Undecided extends Error {
  /** True after a timeout or a status of `TRANSIENT`. */
  readonly isTransient: boolean;

  constructor(message: string, isTransient: boolean) {
    super(message);
    this.isTransient = isTransient;
  }
}

function isTimeout(cause: unknown): boolean {
  return cause instanceof DOMException && cause.name === "TimeoutError";
}

/** The probes of an optional feature failed only transiently, so the system may yet have it. */
class FeatureUnavailable extends Error {}

/** A node served plain reads and writes, but gave no definite response for a feature. */
class FeatureUndecided extends Undecided {}

/** Probes one node. */
class NodeProbe {
  readonly #node: SystemNode;
  readonly #key: string;

  constructor(node: SystemNode, key: string) {
    this.#node = node;
    this.#key = key;
  }

  /**
   * Sends a request. Throws `Undecided` on no response or an `UNDECIDED` status; both are legal.
   */
  async #request(
    method: string,
    path: string,
    body?: Json,
    headers: Record<string, string> = {},
  ): Promise<ProbeResponse> {
    let result: ProbeResponse;
    try {
      const response = await fetch(`http://${this.#node.http}${path}`, {
        method,
        headers: {
          ...(body === undefined ? {} : { "Content-Type": "application/json" }),
          ...headers,
        },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      });
      const text = await response.text();
      result = { status: response.status, text, json: tryParseJson(text) };
    } catch (cause) {
      const text = cause instanceof Error ? cause.message : String(cause);
      throw new Undecided(`${method} ${path} got no response (${text})`, isTimeout(cause));
    }
    if (UNDECIDED.includes(result.status)) {
      const message = `${method} ${path} returned ${formatResponse(result)}`;
      throw new Undecided(message, TRANSIENT.includes(result.status));
    }
    return result;
  }

  #fault(request: string, expected: string, response: ProbeResponse): ContractError {
    return new ContractError(`${this.#node.name}, ${request}`, expected, formatResponse(response));
  }

  /** Probes an optional feature, using a separate key. */
  async #extra(feature: Feature, leases: TtlBehaviour): Promise<void> {
    const probe: Probe = {
      key: `${this.#key}-${feature}`,
      ttlMs: leases.ttlMs[0]!,
      lateMs: leases.lateMs,
      ask: (...request) => this.#request(...request),
      open: (path) => this.#open(path),
      fault: (...said) => this.#fault(...said),
    };
    await FEATURE_PROBES[feature]?.(probe);
  }

  async #open(path: string): Promise<ProbeResponse> {
    let result: ProbeResponse;
    try {
      const response = await fetch(`http://${this.#node.http}${path}`, {
        signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      });
      await response.body?.cancel();
      const text = response.headers.get("Content-Type") ?? "";
      result = { status: response.status, text, json: undefined };
    } catch (cause) {
      throw new Undecided(`GET ${path} got no response (${cause})`, isTimeout(cause));
    }
    if (!TRANSIENT.includes(result.status)) return result;
    throw new Undecided(`GET ${path} returned ${result.status}`, true);
  }

  async #repeats(leases: TtlBehaviour): Promise<boolean> {
    try {
      await this.#extra("idempotency", leases);
      return true;
    } catch (cause) {
      if (cause instanceof ContractError) return false;
      if (cause instanceof Undecided && cause.message.includes("got no response")) return false;
      throw cause;
    }
  }

  async run(needs: ReadonlySet<Feature>, leases: TtlBehaviour): Promise<ProbeResult> {
    const path = `/key/${encodeURIComponent(this.#key)}`;
    const absent = await this.#request("GET", path);
    if (absent.status !== 404) {
      throw this.#fault(`GET ${path}`, "404, because the key was never written", absent);
    }
    const first = await this.#put(path, 1);
    await this.#read(path, 1, needs.has("conditions"));
    const second = await this.#put(path, 2);
    const reportsNew = first.status === 201 && second.status !== 201;
    try {
      return {
        tellsNew: reportsNew,
        repeats: await this.#features(needs, leases, path, second, reportsNew),
      };
    } catch (cause) {
      throw cause instanceof Undecided
        ? new FeatureUndecided(cause.message, cause.isTransient)
        : cause;
    }
  }

  /** Probes the optional features in `needs`. Returns whether writes are deduplicated. */
  async #features(
    needs: ReadonlySet<Feature>,
    leases: TtlBehaviour,
    path: string,
    second: ProbeResponse,
    reportsNew: boolean,
  ): Promise<boolean> {
    if (needs.has("conditions")) {
      if (!reportsNew) {
        throw this.#fault(
          `PUT ${path} again`,
          "201 for the first PUT and 200 for the second",
          second,
        );
      }
      await this.#conditions(path, second);
    }
    if (needs.has("txn")) await this.#transaction();
    if (needs.has("conditions") || needs.has("txn")) await this.#remove(path);
    for (const need of needs) await this.#extra(need, leases);
    const hasConditions = needs.has("conditions") || needs.has("txn");
    return hasConditions && await this.#repeats(leases);
  }

  async #put(path: string, value: number): Promise<ProbeResponse> {
    const response = await this.#request("PUT", path, value);
    if (response.status >= 200 && response.status < 300) return response;
    throw this.#fault(`PUT ${path} with the body ${value}`, "200 or 201", response);
  }

  async #read(path: string, value: number, isDated: boolean): Promise<void> {
    const response = await this.#request("GET", path);
    // A stale read or a lost write is the checker's concern.
    if (response.status === 404) return;
    const fields = asObject(response.json);
    const date = isDated ? ', "revision": a number' : "";
    const expected = `200 and a JSON object with "value": ${value}${date}, after a PUT of ${value}`;
    if (response.status !== 200 || fields.value !== value) {
      throw this.#fault(`GET ${path}`, expected, response);
    }
    if (isDated && typeof fields.revision !== "number") {
      throw this.#fault(`GET ${path}`, expected, response);
    }
  }

  async #conditions(path: string, put: ProbeResponse): Promise<void> {
    const { revision } = asObject(put.json);
    if (typeof revision !== "number") {
      throw this.#fault(`PUT ${path}`, 'a JSON object with "revision": a number', put);
    }
    for (
      const headers of [{ "If-Match": `"${revision + 1_000_000}"` }, { "If-None-Match": "*" }]
    ) {
      const response = await this.#request(
        "PUT",
        path,
        3,
        headers as unknown as Record<string, string>,
      );
      if (response.status === 412) continue;
      const [[name, text]] = Object.entries(headers) as [[string, string]];
      throw this.#fault(
        `PUT ${path} with ${name}: ${text}`,
        "412, because the precondition is false",
        response,
      );
    }
  }

  async #transaction(): Promise<void> {
    const key = `${this.#key}{t}`;
    const then: Json = [{ op: "put", key, json: 1 }, { op: "get", key }];
    const document = { then };
    const response = await this.#request("POST", "/txn", document);
    const { succeeded, results } = asObject(response.json);
    const [put, get] = Array.isArray(results) ? results.map(asObject) : [];
    const isRight = response.status === 200 && succeeded === true &&
      typeof put?.created === "boolean" && typeof get?.revision === "number" &&
      asObject(get.record).value === 1;
    if (isRight) return;
    throw this.#fault(
      `POST /txn with ${JSON.stringify(document)}`,
      '200 {"succeeded": true, "results": [{"created": true}, {"revision": …, "record": {"value": 1}}]}',
      response,
    );
  }

  async #remove(path: string): Promise<void> {
    for (const [status, what] of [[200, "the key exists"], [404, "the key was deleted"]] as const) {
      const response = await this.#request("DELETE", path);
      if (response.status !== status) {
        throw this.#fault(`DELETE ${path}`, `${status}, because ${what}`, response);
      }
    }
  }
}

function tryParseJson(text: string): Json | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Probes every node for the features in `needs`. Unavailable nodes are skipped, provided that at
 * least one node completes the probe.
 *
 * @param isOptional if true, a feature that repeatedly gets no definite response is unsupported
 * @throws ContractError if a response does not conform to the API, Error if no node is available
 */
export async function probeApi(
  system: System,
  needs: readonly Feature[],
  runId: string,
  isOptional = false,
): Promise<ProbeResult> {
  const wanted = new Set(needs);
  const startMs = performance.now();
  let rejections = 0;
  for (let round = 0;; round++) {
    let last = "";
    const traits: ProbeResult[] = [];
    for (const node of system.nodes) {
      try {
        const key = `${KEY_PREFIX}-${runId}-${round}-${node.name}`;
        traits.push(await new NodeProbe(node, key).run(wanted, system.leases ?? LEASES));
      } catch (cause) {
        if (!(cause instanceof Undecided)) throw cause;
        last = `${node.name}, ${cause.message}`;
        if (!(cause instanceof FeatureUndecided) || traits.length > 0) continue;
        const tookMs = performance.now() - startMs;
        if (!cause.isTransient) rejections++;
        const isSettled = isOptional
          ? rejections >= FEATURE_ATTEMPTS_MAX || tookMs > FEATURE_TIMEOUT_MS
          : tookMs > SERVE_TIMEOUT_MS;
        if (isSettled && isOptional && cause.isTransient) throw new FeatureUnavailable(last);
        if (isSettled) {
          const feature = needs.filter((need) => need !== "kv").join(", ");
          const fault = `the system does not support ${feature}`;
          throw new ContractError(node.name, "a definite response", cause.message, fault);
        }
      }
    }
    if (traits.length > 0) {
      return {
        tellsNew: traits.every(({ tellsNew }) => tellsNew),
        repeats: traits.every(({ repeats }) => repeats),
      };
    }
    if (performance.now() - startMs > SERVE_TIMEOUT_MS) {
      throw new Error(`no node is serving requests: ${last}`);
    }
    await sleep(PAUSE_MS);
  }
}

/** Optional features beyond plain reads and writes. Native transactions are declared instead. */
const OPTIONAL_FEATURES = [
  "conditions",
  "txn",
  ...Object.keys(FEATURE_PROBES).filter((feature) => feature !== "steps"),
] as readonly Feature[];

/** Features whose workloads rely on the status 201 for a new key. */
const NEED_CREATED_STATUS: readonly Feature[] = ["txn", "scan", "watch"];

/** Probes for each of `features`. `undecided` has those whose probes failed only transiently. */
export async function detectCapabilities(
  system: System,
  runId: string,
  features: readonly Feature[] = OPTIONAL_FEATURES,
): Promise<{ offers: Feature[]; undecided: Feature[] }> {
  const answers = await Promise.all(features.map(async (feature) => {
    try {
      const { tellsNew } = await probeApi(system, [feature], `${runId}-${feature}`, true);
      return tellsNew || !NEED_CREATED_STATUS.includes(feature);
    } catch (cause) {
      if (cause instanceof ContractError) return false;
      if (cause instanceof FeatureUnavailable) return undefined;
      throw cause;
    }
  }));
  // Conditions include compare-and-set.
  const hasConditions = answers[features.indexOf("conditions")] === true;
  const select = (answer: boolean | undefined) =>
    features.filter((feature, i) => answers[i] === answer && !(feature === "cas" && hasConditions));
  return { offers: ["kv", ...select(true)], undecided: select(undefined) };
}
