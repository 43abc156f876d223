// A light client that runs concurrently with the overload benchmark's load. It writes five times
// per second and holds a lock with the default TTL, and it counts what the nodes log about their
// peers.

import { connect, type Kv } from "../../../src/client/mod.ts";
import type { TestNode } from "../../support/cluster.ts";
import { quantile } from "../support/measure.ts";
import { fetchMetrics } from "../support/metrics.ts";

const INTERVAL_MS = 200;

export class Bystander implements Disposable {
  readonly #nodes: readonly TestNode[];
  readonly #kv: Kv;
  readonly #timer = setInterval(() => this.#put(), INTERVAL_MS);
  readonly #stopped = new AbortController();
  /** The calls since the last report. One that is still open has no end. */
  #calls: { readonly sentMs: number; endedMs?: number }[] = [];
  #lostLocks = 0;
  #totals: Record<string, number> = {};

  private constructor(nodes: readonly TestNode[], kv: Kv) {
    this.#nodes = nodes;
    this.#kv = kv;
    void this.#holdLocks();
  }

  static async start(nodes: readonly TestNode[]): Promise<Bystander> {
    return new Bystander(nodes, await connect(nodes.map(({ http }) => `http://${http}`)));
  }

  #put(): void {
    const call: { sentMs: number; endedMs?: number } = { sentMs: performance.now() };
    this.#calls.push(call);
    this.#kv.set("light", "v").then(() => call.endedMs = performance.now(), () => {});
  }

  async #holdLocks(): Promise<void> {
    const { signal } = this.#stopped;
    for (let n = 0; !signal.aborted; n++) {
      const lock = await this.#kv.lock(`light${n}`, { signal }).catch(() => undefined);
      if (lock === undefined || lock.signal.aborted) continue;
      await new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
      this.#lostLocks++;
    }
  }

  get medianMs(): number {
    const nowMs = performance.now();
    return quantile(this.#calls.map(({ sentMs, endedMs = nowMs }) => endedMs - sentMs), 0.5);
  }

  /** Returns the number of each kind of incident since the last report. */
  async takeReport(): Promise<Record<string, number>> {
    const nodes = this.#nodes;
    const log = nodes.map(({ logFile }) => Deno.readTextFileSync(logFile)).join("");
    const count = (event: string) => log.split(event).length - 1;
    // A transfer counts as an election too, so both counters must come from one reading.
    const metrics = await Promise.all(nodes.map((node) => fetchMetrics(node)));
    const sum = (name: string) => metrics.reduce((total, one) => total + (one[name] ?? 0), 0);
    const transfers = sum("transfers_won_total");
    const before = this.#totals;
    this.#totals = {
      transfers,
      elections: sum("elections_won_total") - transfers,
      "lost links": count("peer.link_lost"),
      "cut-offs": count("node.cut_off"),
      "lost locks": this.#lostLocks,
    };
    this.#calls = [];
    return Object.fromEntries(
      Object.entries(this.#totals).map(([name, total]) => [name, total - (before[name] ?? 0)]),
    );
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#stopped.abort();
  }
}
