// The parts of a run that the clients of the whole-API workload use.

import { connect, type ConnectOptions, type Kv } from "../../../src/client/mod.ts";
import type { Network } from "../../../src/platform/ports.ts";
import type { SeededRandom } from "../random.ts";
import type { SimNode } from "../sim_node.ts";

export const TIMEOUT_MS = 2500;

export interface Environment {
  readonly random: SeededRandom;
  readonly nodes: readonly SimNode[];
  readonly network: Network;
  /** Function that sends a request once. */
  readonly fetch: typeof fetch;
  readonly sdkOptions: ConnectOptions;
  /** Whether a fault changes a clock during the run. */
  readonly hasClockFaults: boolean;
  /** Returns the probability with which to interrupt an SDK call. */
  interruptChance(): number;
  /** Returns the lowest feature level of any replica. */
  featureLevel(): number;
  sleep(delayMs: number): Promise<void>;
  /** Adds a line to the trace. */
  note(who: string, what: string): void;
  /** Reports a failed request, and fails the run if nothing justifies the error. */
  onError(message: string): void;
}

/** Connects an SDK client. Returns undefined if the cluster does not respond. */
export function connectSdk(env: Environment, token?: string): Promise<Kv | undefined> {
  const urls = env.nodes.map(({ name }) => `http://${name}:80`);
  return connect(urls, { ...env.sdkOptions, token }).catch(() => undefined);
}
