// Copies the reports of edge proxies between the nodes by anti-entropy, so that a silent proxy stays
// listed while nodes restart one at a time. A node pulls its peers' registers when it starts, and
// then every minute. It pushes a new tombstone immediately. Nothing goes through the log.

import { type BytesReader, BytesWriter } from "../../base/codec.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import type { EdgesView, ForgetResult } from "../../base/edge_report.ts";
import type { NodeId } from "../../base/ids.ts";
import type { Member } from "../../partition/mod.ts";
import { decodeJsonResponse, encodeReportRequest, tryDecode } from "../peer/peer_codec.ts";
import type { NodeDeps } from "../routing/node_deps.ts";
import type { EdgeCopy, EdgeReports, ProxyId } from "./edge_reports.ts";

/** Start count of a report request that pulls the registers. 0.9.0 sends its report instead. */
export const LIST_EDGES = -2;

const COPY_INTERVAL_MS = 60_000;
/** Peers that are pulled per interval. In a larger cluster they rotate, and pass copies on. */
const COPY_PEERS_MAX = 4;
/** Time to wait for a copy in the background, and the pause after a failure. */
const COPY_TIMEOUT_MS = 10_000;
/** Interval at which a node looks for peers that are due, such as one that has just connected. */
const CHECK_INTERVAL_MS = 250;
/** Time to wait for a peer while a client waits too. */
const FETCH_TIMEOUT_MS = 1_000;

/** Appends the proxies to forget, each as its name and its token. 0.10.0 ignores them. */
function encodeRequest(toForget: readonly ProxyId[]): Uint8Array {
  const writer = new BytesWriter().raw(encodeReportRequest(LIST_EDGES, 0));
  for (const bytes of toForget.flatMap(({ name, token = "" }) => [name, token]).map(utf8Bytes)) {
    writer.u16(bytes.length).raw(bytes);
  }
  return writer.view();
}

export class EdgeExchange {
  readonly #deps: NodeDeps;
  readonly #reports: EdgeReports;
  /** The time of the next pull from each peer that has had one. */
  readonly #dueMs = new Map<NodeId, number>();
  #nextCheckMs = 0;

  constructor(deps: NodeDeps, reports: EdgeReports) {
    this.#deps = deps;
    this.#reports = reports;
  }

  /** Pulls from the peers that are due. Call on every tick. */
  tick(): void {
    const { clock, topology, transport } = this.#deps;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    for (const nodeId of this.#dueMs.keys()) {
      if (topology.member(nodeId) === undefined) this.#dueMs.delete(nodeId);
    }
    const findDueMs = ({ nodeId }: Member) => this.#dueMs.get(nodeId) ?? 0;
    const peers = this.#listPeers();
    const askedCount = peers.filter((peer) => findDueMs(peer) > nowMs).length;
    const due = peers.filter((peer) => findDueMs(peer) <= nowMs && transport.isUsable(peer.nodeId))
      .sort((a, b) => findDueMs(a) - findDueMs(b));
    for (const { nodeId } of due.slice(0, Math.max(0, COPY_PEERS_MAX - askedCount))) {
      this.#dueMs.set(nodeId, nowMs + COPY_INTERVAL_MS);
      this.#exchange(nodeId, COPY_TIMEOUT_MS).then((copy) => {
        if (copy === undefined) this.#dueMs.set(nodeId, clock.monotonicMs() + COPY_TIMEOUT_MS);
      });
    }
  }

  /** Pulls from every member, and returns the newest report of each proxy, sorted by name. */
  async fetch(): Promise<EdgesView> {
    const unknown = await this.#exchangeWithAll("edges");
    const sorted = this.#reports.copy().edges
      .map((edge) => [`${edge.name} ${edge.token ?? ""}`, edge] as const)
      .sort(([a], [b]) => a < b ? -1 : 1);
    return { edges: sorted.map(([, edge]) => edge), unknown };
  }

  /** Forgets the proxies of this name at every member, until they report again. */
  async forget(name: string): Promise<ForgetResult> {
    const unknown = await this.#exchangeWithAll("forgotten");
    const named = this.#reports.copy().edges.filter((edge) => edge.name === name);
    if (named.length === 0) return { count: 0, unknown };
    for (const proxy of named) this.#reports.forget(proxy);
    return { count: named.length, unknown: await this.#exchangeWithAll("forgotten", named) };
  }

  /** Responds to a peer's request, of which `reader` has the rest. Throws `CodecError`. */
  respond(reader: BytesReader): EdgeCopy {
    const readText = () => new TextDecoder().decode(reader.raw(reader.u16()));
    while (reader.remaining > 0) {
      this.#reports.forget({ name: readText(), token: readText() || undefined });
    }
    return this.#reports.copy();
  }

  /** Lists the other members in ring order, so that nodes start with different peers. */
  #listPeers(): Member[] {
    const { members } = this.#deps.topology.map;
    const own = members.findIndex(({ nodeId }) => nodeId === this.#deps.nodeId);
    return [...members.slice(own + 1), ...members.slice(0, Math.max(0, own))];
  }

  /** Returns the names of the members that are silent, or too old to send the `needed` field. */
  async #exchangeWithAll(needed: keyof EdgeCopy, toForget?: readonly ProxyId[]): Promise<string[]> {
    const peers = this.#listPeers();
    const copies = await Promise.all(
      peers.map(({ nodeId }) => this.#exchange(nodeId, FETCH_TIMEOUT_MS, toForget)),
    );
    return peers.filter((_, i) => copies[i]?.[needed] === undefined).map(({ name }) => name).sort();
  }

  /** Merges a peer's copy and returns it. Returns undefined if the peer does not respond. */
  async #exchange(
    to: NodeId,
    timeoutMs: number,
    toForget: readonly ProxyId[] = [],
  ): Promise<Partial<EdgeCopy> | undefined> {
    const { clock, transport } = this.#deps;
    const askedMs = clock.monotonicMs();
    const result = await transport.request(to, encodeRequest(toForget), timeoutMs);
    if (result.kind !== "responded") return undefined;
    const copy = tryDecode(decodeJsonResponse<Partial<EdgeCopy>>, result.body) ?? {};
    if (Array.isArray(copy.edges)) this.#reports.merge({ ...copy, edges: copy.edges }, askedMs);
    return copy;
  }
}
