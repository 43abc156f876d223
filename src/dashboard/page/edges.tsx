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
import {
  formatOutboxCells,
  listOutboxTroubles,
  type OutboxCells,
} from "../../base/outbox_status.ts";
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

const formatCell = (name: keyof OutboxCells) => (edge: HeardEdge) =>
  orDash(formatOutboxCells(edge, number, duration)[name], String);
const isWaiting = (edge: HeardEdge) =>
  !!edge.outbox?.pending && (isEdgeAbsent(edge) || edge.outbox.problem !== undefined);

const OUTBOX_COLUMNS: readonly Column<HeardEdge>[] = [
  { name: "Pending", text: formatCell("pending"), isBad: isWaiting },
  { name: "Oldest", text: formatCell("oldest"), isBad: isWaiting },
  { name: "Rejected", text: formatCell("rejected"), isBad: ({ outbox }) => !!outbox?.rejected },
  {
    name: "Outbox",
    text: formatCell("outbox"),
    isBad: (edge) => edge.outbox !== undefined && formatCell("outbox")(edge) !== "ok",
  },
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
  const { rows, count, followingCount, unknown, outboxTroubles, outboxTroubleCount } = edges;
  const hasOutbox = rows.some(({ outbox }) => outbox !== undefined);
  const [toForget, setToForget] = useState("");
  const close = () => setToForget("");
  const note = `${number(followingCount)} of ${counted(count, "proxy", "proxies")} following`;
  return (
    <Section id="edges" title="Edge proxies" note={note}>
      <div class="card scroll">
        <NodeTable
          heading="Proxy"
          columns={hasOutbox ? [...COLUMNS, ...OUTBOX_COLUMNS] : COLUMNS}
          rows={rows.map((edge) => toRow(edge, setToForget))}
        />
        {outboxTroubles.flatMap(listOutboxTroubles).map(({ what, remedy }, i) => (
          <p key={i} class="under">
            <span class="bad">{what}:</span> {remedy}.
          </p>
        ))}
        {outboxTroubleCount > outboxTroubles.length && (
          <p class="under">
            <code>kv edges</code> has the remedies for{" "}
            {counted(outboxTroubleCount - outboxTroubles.length, "more outbox", "more outboxes")}.
          </p>
        )}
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
