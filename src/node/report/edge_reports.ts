// The newest report of each edge proxy that polls this node. They are kept in memory only.

import { decodeEdgeReport, type HeardEdge } from "../../base/edge_report.ts";
import { EDGE_REPORT_KEPT_MS, EDGE_REPORTS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

type Stored = Omit<HeardEdge, "reportAgeMs"> & { readonly atMs: number };

export class EdgeReports {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** By token and proxy, oldest first. One token thus cannot overwrite the reports of another. */
  readonly #byToken = new Map<string | undefined, Map<string, Stored>>();
  #count = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Records the header of a poll, unless it is missing or malformed. */
  record(header: string | null, token: string | undefined): void {
    const report = header === null ? undefined : decodeEdgeReport(header);
    if (report === undefined) return;
    const own = this.#byToken.get(token) ?? new Map<string, Stored>();
    this.#byToken.set(token, own);
    if (!own.delete(report.name)) this.#count++;
    own.set(report.name, { ...report, token, atMs: this.#clock.monotonicMs() });
    if (this.#count <= EDGE_REPORTS_MAX) return;
    // A token that invents names displaces only its own.
    const largest = this.#byToken.values().reduce((a, b) => b.size > a.size ? b : a, own);
    this.#remove(largest.values().next().value!);
  }

  /** Returns the reports, and forgets those of proxies that have long been silent. */
  list(): HeardEdge[] {
    const nowMs = this.#clock.monotonicMs();
    const heard: HeardEdge[] = [];
    for (const stored of this.#byToken.values().flatMap((own) => own.values())) {
      const { atMs, ...report } = stored;
      if (nowMs - atMs > EDGE_REPORT_KEPT_MS) this.#remove(stored);
      else heard.push({ ...report, reportAgeMs: Math.round(nowMs - atMs) });
    }
    return heard;
  }

  #remove({ token, name }: Stored): void {
    const own = this.#byToken.get(token)!;
    own.delete(name);
    if (own.size === 0) this.#byToken.delete(token);
    this.#count--;
  }
}

/** Returns the newest report of each proxy, sorted by name. */
export function selectNewest(reports: readonly HeardEdge[]): HeardEdge[] {
  const byProxy = Map.groupBy(reports, ({ name, token = "" }) => `${name} ${token}`);
  return [...byProxy.keys()].sort().map((proxy) =>
    byProxy.get(proxy)!.reduce((a, b) => b.reportAgeMs < a.reportAgeMs ? b : a)
  );
}
