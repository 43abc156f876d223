/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The cache rules, and how much of its room each member's cache fills. It is absent without a rule.

import type { DashboardView, MemberRow } from "../view.ts";
import { bytes, short } from "../format.ts";
import { type Column, type NodeState, NodeTable, orDash } from "./node_table.tsx";
import { Section } from "./ui.tsx";

/** Fill from which a cache counts as full. Eviction keeps it slightly below its room. */
const FULL_SHARE = 0.95;

function measureFill({ cacheBytes, cacheRoomBytes }: MemberRow): number | undefined {
  if (cacheBytes === undefined || cacheRoomBytes === undefined) return undefined;
  return cacheBytes >= cacheRoomBytes ? 1 : cacheBytes / cacheRoomBytes;
}

function describeState(member: MemberRow): NodeState {
  if (member.cacheRoomBytes === 0) return { tone: "bad", words: "no room" };
  const fill = measureFill(member);
  if (fill === undefined) return { tone: "plain", words: "no known limit" };
  return { tone: "good", words: fill >= FULL_SHARE ? "full" : "has room" };
}

const COLUMNS: readonly Column<MemberRow>[] = [
  { name: "Size", text: (member) => orDash(member.cacheBytes, bytes) },
  { name: "Room", text: (member) => orDash(member.cacheRoomBytes, bytes) },
  { name: "Fill", text: (one) => orDash(measureFill(one), (fill) => `${Math.round(100 * fill)}%`) },
  { name: "Evicted", text: (member) => orDash(member.evictedKeys, short) },
];

export function Caches({ view }: { view: DashboardView }) {
  const { caches = [], members } = view;
  if (caches.length === 0) return null;
  const rows = members.map((member) => (
    { nodeId: member.nodeId, heading: member.name, state: describeState(member), data: member }
  ));
  return (
    <Section id="caches" title="Caches" note="the room is the memory that durable data leaves">
      <div class="card scroll">
        <NodeTable columns={COLUMNS} rows={rows} />
        {caches.map(({ prefix, policy, redisOnly }) => (
          <p class="under" key={prefix}>
            <code>{JSON.stringify(prefix)}</code>{" "}
            {redisOnly ? `${policy}, only what Redis clients wrote` : policy}
          </p>
        ))}
      </div>
    </Section>
  );
}
