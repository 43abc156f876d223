/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The members table, with dialogs for a member's details and for adding a node.

import { useState } from "hono/jsx/dom";
import type { DashboardView, MemberRow } from "../view.ts";
import { bytes, counted, duration, short } from "../format.ts";
import { isUnreachable, nameFailure } from "../finding.ts";
import { MemoryFacts } from "./memory_facts.tsx";
import { type Column, type NodeState, NodeTable, orDash } from "./node_table.tsx";
import { Fact } from "./partition_map.tsx";
import { Dialog, Section } from "./ui.tsx";
import {
  ActionList,
  addAction,
  type AdminAction,
  Confirm,
  memberActions,
} from "./admin_actions.tsx";

/** Smallest clock offset that is displayed. Network delay makes smaller offsets unreliable. */
const CLOCK_ERROR_SHOWN_MS = 100;
const CLOCK_ERROR_BAD_MS = 1_000;

function stateOf(member: MemberRow, { tolerance }: DashboardView): NodeState {
  const { status, statusForMs, reachable, isSelf, state, diskLow, memoryFull } = member;
  if (tolerance?.dead?.includes(member.name)) return { tone: "bad", words: "dead" };
  if (!isSelf && (status !== "alive" || !reachable)) {
    const since = status === "alive" || statusForMs === undefined
      ? ""
      : ` for ${duration(statusForMs)}`;
    return { tone: "bad", words: nameFailure(member) + since };
  }
  if (tolerance?.stalledDisks.includes(member.name)) return { tone: "bad", words: "disk stalled" };
  if (diskLow) return { tone: "bad", words: "disk full" };
  if (memoryFull) return { tone: "bad", words: "memory full" };
  const cut = tolerance?.brokenLinks.filter(({ between }) => between.includes(member.name)) ?? [];
  if (cut.length > 0) return { tone: "bad", words: `${counted(cut.length, "link")} broken` };
  if (member.isLinkLimited) return { tone: "change", words: "limited by its link" };
  if (state === "draining") return { tone: "change", words: "draining" };
  if (state === "leaving") return { tone: "change", words: "leaving" };
  if (state === "drained") return { tone: "plain", words: "drained" };
  return { tone: "good", words: "active" };
}

function clockText({ clockErrorMs, distanceMs = 0 }: MemberRow): string {
  if (clockErrorMs === undefined) return "–";
  const off = Math.abs(clockErrorMs);
  // A distant clock is known only to within half the round trip.
  if (off < CLOCK_ERROR_SHOWN_MS + distanceMs / 2) return "in sync";
  return `${clockErrorMs > 0 ? "+" : "−"}${duration(off)}`;
}

const COLUMNS: readonly Column<MemberRow>[] = [
  { name: "Leads", text: ({ leads }) => String(leads) },
  { name: "Replicas", text: ({ replicas }) => String(replicas) },
  {
    name: "Lag",
    text: ({ lag, isLagMinimum }) => `${isLagMinimum ? "≥ " : ""}${orDash(lag, short)}`,
  },
  { name: "Requests/s", text: (member) => orDash(member.requestsPerSecond, short) },
  {
    name: "Memory",
    text: ({ memoryBytes }) => orDash(memoryBytes, bytes),
    isBad: ({ memoryFull }) => memoryFull === true,
  },
  {
    name: "Disk free",
    text: (member) => orDash(member.diskFreeBytes, bytes),
    isBad: ({ diskLow }) => diskLow === true,
  },
  { name: "Log", text: (member) => orDash(member.logBytes, bytes) },
  {
    name: "Clock",
    text: clockText,
    isBad: ({ clockErrorMs }) => Math.abs(clockErrorMs ?? 0) >= CLOCK_ERROR_BAD_MS,
  },
  { name: "Up", text: (member) => orDash(member.uptimeMs, duration) },
  {
    name: "Round trip",
    text: ({ isSelf, distanceMs }) => orDash(isSelf ? 0 : distanceMs, duration),
  },
];

/** The last column of a cluster that has read replicas. */
const COPY_AGE: Column<MemberRow> = {
  name: "Copy age",
  text: ({ copyAgeMs, isLagMinimum }) =>
    orDash(copyAgeMs, (ageMs) => `${isLagMinimum ? "≥ " : ""}${duration(ageMs)}`),
};

/**
 * Largest member list that is shown in full. A longer list is collapsed, unhealthy members first.
 */
const SHOWN_MAX = 16;
const SHOWN_OF_MANY = 12;

function inOrder(view: DashboardView): readonly MemberRow[] {
  const { members } = view;
  if (members.length <= SHOWN_MAX) {
    return members.toSorted((a, b) => (a.zone ?? "").localeCompare(b.zone ?? ""));
  }
  const rank = (member: MemberRow) =>
    stateOf(member, view).tone === "good" && !COLUMNS.some(({ isBad }) => isBad?.(member)) ? 1 : 0;
  const load = ({ requestsPerSecond }: MemberRow) => requestsPerSecond ?? 0;
  return members.toSorted((a, b) => rank(a) - rank(b) || load(b) - load(a));
}

function describeLocation({ zone, host, version }: MemberRow): string {
  return [zone, host, version].filter((part) => part !== undefined).join(" · ");
}

export function Members({ view }: { view: DashboardView }) {
  const [open, setOpen] = useState("");
  const [adding, setAdding] = useState(false);
  const [all, setAll] = useState(false);
  const many = view.members.length > SHOWN_MAX;
  const ordered = inOrder(view);
  const shown = view.members.find(({ nodeId }) => nodeId === open);
  const silent = view.members.filter(isUnreachable).length;
  const hasReadReplicas = view.members.some(({ role }) => role !== undefined);
  const rows = (all || !many ? ordered : ordered.slice(0, SHOWN_OF_MANY)).map((member) => ({
    nodeId: member.nodeId,
    heading: (
      <div>
        <button type="button" class="link" onClick={() => setOpen(member.nodeId)}>
          {member.name}
        </button>
        {member.isSelf ? <span class="tag">this node</span> : null}
        {member.role === undefined ? null : <span class="tag">read replica</span>}
        <small>{describeLocation(member)}</small>
      </div>
    ),
    state: stateOf(member, view),
    data: member,
    className: isUnreachable(member) ? "silent" : "",
  }));
  return (
    <Section
      id="members"
      title="Members"
      note={`${counted(view.members.length, "node")}${
        silent === 0 ? "" : `, ${silent} unreachable`
      }; map epoch ${view.epoch}`}
      side={<button type="button" onClick={() => setAdding(true)}>Add a node…</button>}
    >
      <div class="card scroll">
        <NodeTable columns={hasReadReplicas ? [...COLUMNS, COPY_AGE] : COLUMNS} rows={rows} />
        {!many ? null : (
          <p class="under">
            {all
              ? "Members that need attention first, then by load."
              : `${ordered.length - SHOWN_OF_MANY} more not shown.`}{" "}
            <button type="button" onClick={() => setAll(!all)}>
              {all ? "Fewer" : `All ${ordered.length}`}
            </button>
          </p>
        )}
      </div>
      {shown === undefined ? null : (
        <MemberCard
          key={`card ${open}`}
          view={view}
          member={shown}
          onClose={() => setOpen("")}
        />
      )}
      {adding ? <AddCard onClose={() => setAdding(false)} /> : null}
    </Section>
  );
}

function MemberCard(props: { view: DashboardView; member: MemberRow; onClose: () => void }) {
  const { view, member, onClose } = props;
  const [operation, setOperation] = useState<AdminAction | undefined>(undefined);
  return (
    <Dialog title={member.name} onClose={onClose}>
      {operation !== undefined
        ? <Confirm verb={operation} onBack={() => setOperation(undefined)} onDone={onClose} />
        : (
          <div>
            <dl class="facts">
              <Fact name="State" value={stateOf(member, view).words} />
              <Fact name="Client address" value={member.http} />
              <Fact name="Role" value={member.role === undefined ? "voter" : "read replica"} />
              <Fact name="Zone" value={member.zone ?? "none"} />
              <Fact name="Host" value={member.host ?? "none"} />
              <Fact name="Weight" value={String(member.weight)} />
              <Fact name="Version" value={member.version ?? "–"} />
              <Fact name="Requests in flight" value={orDash(member.requestsInFlight, String)} />
              <Fact name="Node ID" value={member.nodeId} />
            </dl>
            {member.memoryUse === undefined ? null : <MemoryFacts use={member.memoryUse} />}
            {member.isSelf ? null : (
              <p class="dim">
                <a href={`${location.protocol}//${member.http}/`}>
                  View the cluster from {member.name}
                </a>
              </p>
            )}
            <ActionList
              title="Actions"
              verbs={memberActions(view, member)}
              onPick={setOperation}
            />
          </div>
        )}
    </Dialog>
  );
}

function AddCard({ onClose }: { onClose: () => void }) {
  const [peer, setPeer] = useState("");
  const [sure, setSure] = useState(false);
  return (
    <Dialog title="Add a node" onClose={onClose}>
      {sure
        ? <Confirm verb={addAction(peer)} onBack={() => setSure(false)} onDone={onClose} />
        : (
          <form
            class="confirm"
            onSubmit={(event: Event) => {
              event.preventDefault();
              if (peer !== "") setSure(true);
            }}
          >
            <label>
              Peer address (its <code>--peer</code>)
              <input
                value={peer}
                placeholder="host:port"
                autofocus
                spellcheck={false}
                onInput={(event: Event) => setPeer((event.target as HTMLInputElement).value.trim())}
              />
            </label>
            <div class="actions">
              <button type="button" onClick={onClose}>Cancel</button>
              <button type="submit" class="primary" disabled={peer === ""}>Continue</button>
            </div>
          </form>
        )}
    </Dialog>
  );
}
