// Collects anomalies. Counts all of them and retains a limited number of examples per type.

import { ANOMALY_TYPES, type AnomalyType } from "./consistency.ts";
import type { Anomaly, Remark } from "./types.ts";

export class Findings {
  readonly #examplesMax: number;
  readonly #counts = new Map<AnomalyType, number>();
  readonly #examples = new Map<AnomalyType, Anomaly[]>();
  readonly remarks: Remark[] = [];
  /** Types that may be present because their search reached a limit. */
  readonly undecided: Set<AnomalyType> = new Set();

  constructor(examplesMax: number) {
    this.#examplesMax = examplesMax;
  }

  /**
   * Counts an anomaly. Calls `report` to build an example only while the type has fewer than the
   * maximum.
   */
  add(type: AnomalyType, report: () => Omit<Anomaly, "type">, count = 1): void {
    this.#counts.set(type, (this.#counts.get(type) ?? 0) + count);
    let examples = this.#examples.get(type);
    if (examples === undefined) this.#examples.set(type, examples = []);
    if (examples.length < this.#examplesMax) examples.push({ type, ...report() });
  }

  /** Types that were found, most severe first. */
  get types(): AnomalyType[] {
    return ANOMALY_TYPES.filter((type) => this.#counts.has(type));
  }

  get counts(): Partial<Record<AnomalyType, number>> {
    return Object.fromEntries(this.types.map((type) => [type, this.#counts.get(type)!]));
  }

  /** Retained examples, most severe first. */
  get examples(): Anomaly[] {
    return this.types.flatMap((type) => this.#examples.get(type)!);
  }
}
