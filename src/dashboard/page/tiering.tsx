/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The tiering table: each member's data in memory and on disk. It is absent unless a member uses
// tiering.

import type { DashboardView, TieringRow } from "../view.ts";
import { bytes, latency, short } from "../format.ts";
import { Section } from "./ui.tsx";

const STATES = {
  on: { tone: "good", words: "on" },
  waiting: { tone: "change", words: "level too low" },
  off: { tone: "plain", words: "off" },
} as const;

interface Column {
  readonly name: string;
  readonly text: (row: TieringRow) => string;
  readonly isBad?: (row: TieringRow) => boolean;
}

const COLUMNS: readonly Column[] = [
  { name: "Hot", text: (row) => bytes(row.hotBytes) },
  { name: "Index", text: (row) => bytes(row.indexBytes) },
  { name: "Budget", text: (row) => row.budgetBytes === undefined ? "–" : bytes(row.budgetBytes) },
  { name: "Cold", text: (row) => bytes(row.coldBytes) },
  { name: "Files", text: (row) => bytes(row.fileBytes) },
  { name: "Cold reads", text: (row) => short(row.coldReads) },
  { name: "Mean read", text: (row) => row.readMs === undefined ? "–" : latency(row.readMs) },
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
    tiering === undefined ? [] : [{ nodeId, name, tiering }]
  );
  if (rows.length === 0) return null;
  return (
    <Section
      id="tiering"
      title="Tiering"
      note="hot data and the index are in memory; counters start with each process"
    >
      <div class="card scroll">
        <table class="members">
          <thead>
            <tr>
              <th scope="col">Node</th>
              <th scope="col">State</th>
              {COLUMNS.map(({ name }) => <th key={name} scope="col" class="num">{name}</th>)}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ nodeId, name, tiering }) => (
              <tr key={nodeId}>
                <th scope="row">{name}</th>
                <td data-name="State">
                  <span class={`state ${STATES[tiering.state].tone}`}>
                    <i />
                    {STATES[tiering.state].words}
                  </span>
                </td>
                {COLUMNS.map(({ name, text, isBad }) => (
                  <td key={name} data-name={name} class={`num${isBad?.(tiering) ? " bad" : ""}`}>
                    {text(tiering)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </Section>
  );
}
