// Load shedding for more HTTP connections than the process has memory for. The runtime accepts every
// connection, and doubles its memory with the first request. Only the client can close it, so the
// node asks for that at once, and spends no further memory on the request.
//
// The census runs only while the node is crowded, because looking up an address is slow.

import { type RequestClient, WAITING_CONNECTION_BYTES } from "../node/api/response_budget.ts";
import type { ConnectionBudget } from "../node/connection_budget.ts";
import type { Clock } from "../platform/ports.ts";

/** Time for which a connection counts after its first request. */
const REMEMBERED_MS = 10_000;
/** Pause that ends the arrival of a crowd. */
const ARRIVING_MS = 500;
/** Number of connections up to which a client is no crowd. */
const FEW_COUNT = 16;

export class CrowdCensus {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #budget: ConnectionBudget;
  /** The recent connections, oldest first. */
  readonly #connections = new Map<string, { readonly name: string; readonly sinceMs: number }>();
  readonly #countsByClient = new Map<string, number>();

  constructor(clock: Pick<Clock, "monotonicMs">, budget: ConnectionBudget) {
    this.#clock = clock;
    this.#budget = budget;
  }

  /** Counts a request, and returns whether it must be rejected and its connection closed. */
  mustShed(client: RequestClient): boolean {
    const budget = this.#budget;
    if (!budget.isCrowded || client.awaitRoom !== undefined) return false;
    const { name, connection = "" } = client;
    const nowMs = this.#clock.monotonicMs();
    const crowdCount = budget.openBytesMax / WAITING_CONNECTION_BYTES / 4;
    for (const [old, { name, sinceMs }] of this.#connections) {
      if (nowMs - sinceMs < REMEMBERED_MS && this.#connections.size < 2 * crowdCount) break;
      this.#connections.delete(old);
      this.#count(name, -1);
    }
    if (!this.#connections.has(connection)) {
      this.#connections.set(connection, { name, sinceMs: nowMs });
      this.#count(name, 1);
      if (this.#connections.size > crowdCount / 4) budget.arrivingUntilMs = nowMs + ARRIVING_MS;
      // This makes the guard measure in the middle of a burst.
      budget.countChurn(WAITING_CONNECTION_BYTES);
    }
    const isSwamped =
      budget.nativeBytes > Math.max(budget.openBytesMax, 2 * budget.headroomBytes) &&
      this.#connections.size > crowdCount;
    return isSwamped && ((this.#countsByClient.get(name) ?? 0) > FEW_COUNT ||
      this.#countsByClient.size * FEW_COUNT > crowdCount);
  }

  #count(name: string, change: 1 | -1): void {
    const count = (this.#countsByClient.get(name) ?? 0) + change;
    if (count === 0) this.#countsByClient.delete(name);
    else this.#countsByClient.set(name, count);
  }
}
