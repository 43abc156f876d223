// The reports of edge proxies at one node, in memory only. Each proxy has a last-writer-wins
// register, which holds its newest report or a tombstone, and which `edge_exchange.ts` copies
// between the nodes.
//
// Nodes exchange ages instead of times, so their wall clocks do not matter. A message's delay is
// counted against reports and in favour of tombstones. A report therefore never becomes younger by
// being copied, and never overtakes its tombstone.

import { decodeEdgeReport, type EdgeReport, type HeardEdge } from "../../base/edge_report.ts";
import { EDGE_REPORT_KEPT_MS, EDGE_REPORTS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../platform/ports.ts";

/** Largest difference between the rates of two nodes' clocks, by which their ages drift apart. */
const DRIFT_MAX = 0.001;

export type ProxyId = Pick<HeardEdge, "name" | "token">;

/** The tombstone of a proxy that an administrator has forgotten. */
interface ForgottenEdge extends ProxyId {
  readonly forgottenAgeMs: number;
}

/** A node's registers. Sent between nodes: see `wire_types.ts`. */
export interface EdgeCopy {
  readonly edges: readonly HeardEdge[];
  /** 0.10.0 omits the tombstones, and ignores them. */
  readonly forgotten?: readonly ForgottenEdge[];
}

interface Entry extends ProxyId {
  readonly atMs: number;
  /** The report, or undefined in a tombstone. */
  readonly report: EdgeReport | undefined;
}

/** A bounded table with one entry per token and proxy. */
class ProxyTable {
  /** By token and proxy, least recently set first. One token cannot overwrite another's entries. */
  readonly #byToken = new Map<string | undefined, Map<string, Entry>>();
  #count = 0;

  get({ token, name }: ProxyId): Entry | undefined {
    return this.#byToken.get(token)?.get(name);
  }

  set(entry: Entry): void {
    this.delete(entry);
    const own = this.#byToken.get(entry.token) ?? new Map<string, Entry>();
    this.#byToken.set(entry.token, own.set(entry.name, entry));
    if (++this.#count <= EDGE_REPORTS_MAX) return;
    // A token that invents names displaces only its own, and an old copy displaces nothing newer.
    const largest = this.#byToken.values().reduce((a, b) => b.size > a.size ? b : a, own);
    const first = largest.values().next().value!;
    this.delete(largest === own && entry.atMs < first.atMs ? entry : first);
  }

  delete({ token, name }: ProxyId): void {
    const own = this.#byToken.get(token);
    if (!own?.delete(name)) return;
    if (own.size === 0) this.#byToken.delete(token);
    this.#count--;
  }

  /** Yields the entries, and drops those that are too old. */
  *entries(nowMs: number): Generator<Entry> {
    for (const own of this.#byToken.values()) {
      for (const entry of own.values()) {
        if (nowMs - entry.atMs > EDGE_REPORT_KEPT_MS) this.delete(entry);
        else yield entry;
      }
    }
  }
}

export class EdgeReports {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The reports that proxies have sent to this node. */
  readonly #own = new ProxyTable();
  readonly #newest = new ProxyTable();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return !this.#newest.entries(this.#clock.monotonicMs()).some(({ report }) => report);
  }

  /** Records the header of a poll, unless it is missing or malformed. */
  record(header: string | null, token: string | undefined): void {
    const report = header === null ? undefined : decodeEdgeReport(header);
    if (report === undefined) return;
    const entry = { name: report.name, token, report, atMs: this.#clock.monotonicMs() };
    this.#own.set(entry);
    this.#newest.set(entry);
  }

  /** Returns the reports that proxies have sent to this node, without any copies. */
  list(): HeardEdge[] {
    return this.#listReports(this.#own);
  }

  /** Returns the newest report of each proxy, and the tombstones. */
  copy(): Required<EdgeCopy> {
    const nowMs = this.#clock.monotonicMs();
    const forgotten = this.#newest.entries(nowMs).filter(({ report }) => report === undefined)
      .map(({ name, token, atMs }) => ({ name, token, forgottenAgeMs: Math.floor(nowMs - atMs) }));
    return { edges: this.#listReports(this.#newest), forgotten: forgotten.toArray() };
  }

  /** Merges a copy that another node has made at some time since `askedMs`. */
  merge({ edges, forgotten = [] }: EdgeCopy, askedMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const offer = (entry: Entry) => {
      const known = this.#newest.get(entry);
      const rank = ({ atMs, report }: Entry) => atMs + (report ? 0 : DRIFT_MAX * (nowMs - atMs));
      if (known !== undefined && rank(entry) <= rank(known)) return;
      this.#newest.set(entry);
      if (entry.report === undefined) this.#own.delete(entry);
    };
    for (const { name, token, forgottenAgeMs } of forgotten) {
      offer({ name, token, report: undefined, atMs: nowMs - forgottenAgeMs });
    }
    for (const { token, reportAgeMs, ...report } of edges) {
      offer({ name: report.name, token, report, atMs: askedMs - reportAgeMs });
    }
  }

  /** Forgets a proxy until it reports again. */
  forget({ name, token }: ProxyId): void {
    this.#own.delete({ name, token });
    this.#newest.set({ name, token, report: undefined, atMs: this.#clock.monotonicMs() });
  }

  #listReports(table: ProxyTable): HeardEdge[] {
    const nowMs = this.#clock.monotonicMs();
    return table.entries(nowMs).flatMap(({ report, token, atMs }) =>
      report === undefined ? [] : [{ ...report, token, reportAgeMs: Math.ceil(nowMs - atMs) }]
    ).toArray();
  }
}
