// The parts of a run that the clients of the whole-API workload use. The simulator and the chaos
// runner each provide them, so the clients must not import anything else of the simulator.

import { connect, type ConnectOptions, type Kv } from "../../../../src/client/mod.ts";
import type { Network } from "../../../../src/platform/ports.ts";
import type { SeededRandom } from "../../world/random.ts";

export const TIMEOUT_MS = 2500;

export interface NamedNode {
  readonly name: string;
}

/** What a client knows about a request that failed. */
export interface FailedRequest {
  /** The only node that the client used. A client that chooses among the nodes has none. */
  readonly node?: NamedNode | undefined;
  /** Keys of all partitions that the request may need. By default, it may need any group. */
  readonly keys?: readonly string[] | undefined;
  /** Time since the request was sent. By default, only a request that timed out was sent earlier. */
  readonly elapsedMs?: number | undefined;
  /** Age of the cursor that the request used. An idle watch keeps its cursor for long. */
  readonly cursorAgeMs?: number | undefined;
}

export interface Environment<Node extends NamedNode = NamedNode> {
  readonly random: SeededRandom;
  readonly nodes: readonly Node[];
  /** Returns the base URL of a node's HTTP API and the address of its Redis frontend. */
  locate(node: NamedNode): { readonly url: string; readonly redis: string };
  readonly network: Network;
  /** Function that sends a request once. */
  readonly fetch: typeof fetch;
  readonly sdkOptions: ConnectOptions;
  /** Whether a clock fault may make keys, leases and sessions end early. */
  readonly hasClockFaults: boolean;
  /** Whether a node's monotonic clock, which measures staleness and rate limits, drifts. */
  readonly hasDrift?: boolean;
  /** Whether a wall clock is wrong, which may only make keys expire late. */
  readonly mayExpireLate?: boolean;
  /** Whether no limit is so small that a Redis command such as DEL may have to be divided. */
  readonly keepsCommandsWhole?: boolean;
  /** Returns the probability with which to interrupt an SDK call. */
  interruptChance(): number;
  /** Returns the lowest feature level of any replica. */
  featureLevel(): number;
  sleep(delayMs: number): Promise<void>;
  /** Adds a line to the trace. */
  note(who: string, what: string): void;
  /** Reports a failed request, and fails the run if nothing justifies the error. */
  onError(message: string, request?: FailedRequest): void;
  /** Returns whether a recent disturbance may have delayed a request, which waives `check`. */
  waives(check: string, request?: FailedRequest): boolean;
}

/** Returns `env` for a client that knows to which request an error or a delay belongs. */
export function withRequest(env: Environment, describe: () => FailedRequest): Environment {
  return {
    ...env,
    onError: (message) => env.onError(message, describe()),
    waives: (check, request = describe()) => env.waives(check, request),
  };
}

/** Connects an SDK client. Returns undefined if the cluster does not respond. */
export function connectSdk(
  env: Environment,
  token?: string,
  options: ConnectOptions = {},
): Promise<Kv | undefined> {
  const urls = env.nodes.map((node) => env.locate(node).url);
  return connect(urls, { hooks: { log: () => {} }, ...env.sdkOptions, ...options, token }).catch(
    () => undefined,
  );
}
