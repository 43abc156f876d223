/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The newest report of each edge proxy, with those that need attention first.

import { useEffect, useState } from "hono/jsx/dom";
import { describeEdgeState, type EdgesView, type HeardEdge } from "../../base/edge_report.ts";
import { counted, duration, list } from "../format.ts";
import { ApiError, callJson, waitUntilVisible } from "./client.ts";
import { type Column, type NodeRow, NodeTable, orDash } from "./node_table.tsx";
import { pause } from "./pacing.ts";
import { Section } from "./ui.tsx";

const INTERVAL_MS = 5_000;
const ROWS_MAX = 50;

const COLUMNS: readonly Column<HeardEdge>[] = [
  { name: "Reported", text: ({ reportAgeMs }) => `${duration(reportAgeMs)} ago` },
  { name: "Copy age", text: ({ ageMs }) => orDash(ageMs ?? undefined, duration) },
  { name: "Durable", text: ({ durable }) => durable ? "yes" : "no", isBad: (one) => !one.durable },
  { name: "Version", text: ({ version }) => version },
  { name: "Token", text: ({ token }) => token ?? "–" },
];

function toRow(edge: HeardEdge): NodeRow<HeardEdge> {
  const words = describeEdgeState(edge);
  const tone = words === "following" ? "good" : words === "loading" ? "change" : "bad";
  const nodeId = `${edge.name} ${edge.token}`;
  return { nodeId, heading: edge.name, state: { tone, words }, data: edge };
}

async function followEdges(show: (view: EdgesView) => void, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await waitUntilVisible(signal);
    try {
      show(await callJson<EdgesView>("/cluster/edges", { signal }));
    } catch (error) {
      // A token with prefixes may not see the proxies.
      if (error instanceof ApiError && error.status === 403) return;
    }
    await pause(INTERVAL_MS);
  }
}

export function Edges() {
  const [view, setView] = useState<EdgesView>({ edges: [], unknown: [] });
  useEffect(() => {
    const unmounted = new AbortController();
    followEdges(setView, unmounted.signal);
    return () => unmounted.abort();
  }, []);
  if (view.edges.length === 0) return null;
  const rows = view.edges.map(toRow);
  const following = rows.filter(({ state }) => state.tone === "good");
  const shown = [...rows.filter(({ state }) => state.tone !== "good"), ...following];
  const note = `${following.length} of ${counted(rows.length, "proxy", "proxies")} following`;
  return (
    <Section id="edges" title="Edge proxies" note={note}>
      <div class="card scroll">
        <NodeTable heading="Proxy" columns={COLUMNS} rows={shown.slice(0, ROWS_MAX)} />
        {rows.length > ROWS_MAX && (
          <p class="under">
            <code>kv edges</code> lists the other {rows.length - ROWS_MAX}.
          </p>
        )}
        {view.unknown.length > 0 && (
          <p class="under">The reports at {list(view.unknown)} are unknown.</p>
        )}
      </div>
    </Section>
  );
}
