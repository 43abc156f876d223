/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The newest report of each edge proxy, with those that need attention first.

import { useState } from "hono/jsx/dom";
import {
  describeEdgeState,
  findCopyAgeMs,
  type HeardEdge,
  isEdgeAbsent,
} from "../../base/edge_report.ts";
import { counted, duration, list, number } from "../format.ts";
import type { EdgeSummary } from "../view.ts";
import { Confirm, forgetEdgeAction } from "./admin_actions.tsx";
import { type Column, type NodeRow, NodeTable, orDash } from "./node_table.tsx";
import { Dialog, Section } from "./ui.tsx";

const COLUMNS: readonly Column<HeardEdge>[] = [
  { name: "Reported", text: ({ reportAgeMs }) => `${duration(reportAgeMs)} ago` },
  { name: "Copy age", text: (edge) => orDash(findCopyAgeMs(edge), duration), isBad: isEdgeAbsent },
  { name: "Durable", text: ({ durable }) => durable ? "yes" : "no", isBad: (one) => !one.durable },
  { name: "Version", text: ({ version }) => version },
  { name: "Token", text: ({ token }) => token ?? "–" },
];

function toRow(edge: HeardEdge, onForget: (name: string) => void): NodeRow<HeardEdge> {
  const words = describeEdgeState(edge);
  const tone = words === "following" ? "good" : words === "loading" ? "change" : "bad";
  const nodeId = `${edge.name} ${edge.token}`;
  const heading = (
    <div>
      <span>{edge.name}</span>
      {isEdgeAbsent(edge) && (
        <button type="button" class="quiet" onClick={() => onForget(edge.name)}>Forget…</button>
      )}
    </div>
  );
  return { nodeId, heading, state: { tone, words }, data: edge };
}

export function Edges({ edges }: { edges: EdgeSummary }) {
  const { rows, count, followingCount, unknown } = edges;
  const [toForget, setToForget] = useState("");
  const close = () => setToForget("");
  const note = `${number(followingCount)} of ${counted(count, "proxy", "proxies")} following`;
  return (
    <Section id="edges" title="Edge proxies" note={note}>
      <div class="card scroll">
        <NodeTable
          heading="Proxy"
          columns={COLUMNS}
          rows={rows.map((edge) => toRow(edge, setToForget))}
        />
        {count > rows.length && (
          <p class="under">
            <code>kv edges</code> lists the other {number(count - rows.length)}.
          </p>
        )}
        {unknown.length > 0 && <p class="under">The reports at {list(unknown)} are unknown.</p>}
      </div>
      {toForget !== "" && (
        <Dialog title={toForget} onClose={close}>
          <Confirm verb={forgetEdgeAction(toForget)} onBack={close} onDone={close} />
        </Dialog>
      )}
    </Section>
  );
}
