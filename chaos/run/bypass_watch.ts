// Collects, during a run, the evidence that a user's nodes avoid the link proxy (see `bypass.ts`).

import { type CutPeriod, findCrossing } from "../check/bypass.ts";
import type { Traits } from "../systems/capabilities.ts";
import type { Fault, System } from "../types.ts";
import type { RecordedCall } from "../workloads/types.ts";

export class BypassWatch {
  readonly #system: System;
  readonly #source: Traits["source"];
  /** True if a client may do its own routing, so that its calls prove nothing about the links. */
  readonly #mayRoute: boolean;
  readonly #cuts: CutPeriod[] = [];
  /** Description of a connection between nodes that avoids its link. */
  #connection: string | undefined;
  #search: Promise<void> | undefined;

  constructor(system: System, { source }: Traits, opensClients = false) {
    this.#mayRoute = source === "module" || opensClients;
    this.#system = system;
    this.#source = source;
  }

  /** Looks for a bypass at the end of a link fault that was in place from `fromMs` to `toMs`. */
  inspect({ kind, targets }: Fault, fromMs: number, toMs: number): void {
    const isProxied = this.#system.links?.net === "proxy";
    if (this.#source === "built-in" || !isProxied || kind.startsWith("clients")) return;
    if (!this.#mayRoute && kind.startsWith("partition")) {
      this.#cuts.push({ links: targets, fromMs, toMs });
    }
    // Reading the socket table can take seconds, so it must not delay the heal.
    this.#search ??= this.#system.findBypass?.().then((found) => {
      this.#connection ??= found;
      this.#search = undefined;
    });
  }

  /** Waits for the search in progress. */
  async close(): Promise<void> {
    await this.#search;
  }

  /** Describes the proof of a bypass, if there is one. */
  findProof(calls: readonly RecordedCall[], nodes: readonly string[]): string | undefined {
    return this.#connection ?? findCrossing(calls, nodes, this.#cuts);
  }
}
