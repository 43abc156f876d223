/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The tiering table: each member's data in memory and on disk. It is absent unless a member uses
// tiering.

import type { DashboardView, TieringRow } from "../view.ts";
import { bytes, latency, short } from "../format.ts";
import { type Column, NodeTable, orDash } from "./node_table.tsx";
import { Section } from "./ui.tsx";

const STATES = {
  on: { tone: "good", words: "on" },
  waiting: { tone: "change", words: "level too low" },
  off: { tone: "plain", words: "off" },
} as const;

const COLUMNS: readonly Column<TieringRow>[] = [
  { name: "Hot", text: (row) => bytes(row.hotBytes) },
  { name: "Index", text: (row) => bytes(row.indexBytes) },
  { name: "Budget", text: (row) => orDash(row.budgetBytes, bytes) },
  { name: "Cold", text: (row) => bytes(row.coldBytes) },
  { name: "Files", text: (row) => bytes(row.fileBytes) },
  { name: "Cold reads", text: (row) => short(row.coldReads) },
  { name: "Mean read", text: (row) => orDash(row.readMs, latency) },
  { name: "Compacted", text: (row) => bytes(row.compactedBytes) },
  { name: "Repaired", text: (row) => short(row.repairs) },
  {
    name: "Damaged files",
    text: (row) => short(row.damagedFiles),
    isBad: (row) => row.damagedFiles > 0,
  },
];

export function Tiering({ view }: { view: DashboardView }) {
  const rows = view.members.flatMap(({ nodeId, name, tiering }) =>
    tiering === undefined
      ? []
      : [{ nodeId, heading: name, state: STATES[tiering.state], data: tiering }]
  );
  if (rows.length === 0) return null;
  return (
    <Section
      id="tiering"
      title="Tiering"
      note="hot data and the index are in memory; counters start with each process"
    >
      <div class="card scroll">
        <NodeTable columns={COLUMNS} rows={rows} />
      </div>
    </Section>
  );
}
