// Connects a workload module's host to the nodes of a system module. The host loads that module too,
// so that a workload can pass any arguments to its client, callbacks included.

import type { NodeInfo, SystemModule } from "../../system_module.ts";
import { CLIENT_TIMEOUT_MS, UNPOOLED_CLIENT } from "../session.ts";
import { withClientTimeout } from "./errors.ts";

/** Least time between two attempts to connect to one node. */
const CONNECT_INTERVAL_MS = 250;

interface Attempt {
  readonly atMs: number;
  readonly pending: Promise<object>;
  client?: object;
  hasFailed?: boolean;
}

/** Fetches the system module and the node's details from its gateway, and connects. */
async function connectThrough(gateway: string): Promise<object> {
  const response = await fetch(`http://${gateway}/module`, { client: UNPOOLED_CLIENT });
  const { url, node }: { url: string; node: NodeInfo } = await response.json();
  const loaded = await import(url);
  return await (loaded.default ?? loaded as SystemModule).connect(node);
}

function closeLater(client: { close?(): unknown }): void {
  setTimeout(() => Promise.try(() => client.close?.()).catch(() => {}), CLIENT_TIMEOUT_MS);
}

export class SystemClients {
  /** The last attempt to connect, by the address of the node's gateway. */
  readonly #attempts = new Map<string, Attempt>();

  get isUsed(): boolean {
    return this.#attempts.size > 0;
  }

  /** Returns the client of a node. Rejects if the node cannot be reached in time. */
  async connect(gateway: string): Promise<object> {
    let attempt = this.#attempts.get(gateway);
    if (!attempt || attempt.hasFailed && performance.now() > attempt.atMs + CONNECT_INTERVAL_MS) {
      attempt = this.#begin(gateway, attempt);
    }
    try {
      return await withClientTimeout(attempt.pending);
    } catch (cause) {
      attempt.hasFailed = true;
      throw cause;
    }
  }

  /** Makes a later operation reconnect, because a call of `client` has failed. */
  replace(gateway: string, client: object): void {
    const attempt = this.#attempts.get(gateway)!;
    if (attempt.client === client) attempt.hasFailed = true;
  }

  #begin(gateway: string, previous: Attempt | undefined): Attempt {
    const attempt: Attempt = { atMs: performance.now(), pending: connectThrough(gateway) };
    this.#attempts.set(gateway, attempt);
    const connected = attempt.pending.then((client) => attempt.client = client, () => undefined);
    // A module may return the same client every time.
    Promise.all([previous?.pending, connected])
      .then(([old, fresh]) => old && old !== fresh && closeLater(old), () => {});
    return attempt;
  }
}
