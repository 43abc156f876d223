/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The partition map, which shows each replica's node, role and lag, and the partition details
// dialog. Small clusters get a table and large ones a canvas.

import { useState } from "hono/jsx/dom";
import { dataPartitions, isUnreachable } from "../finding.ts";
import type { DashboardView, PartitionRow, ReplicaCell } from "../view.ts";
import { bytes, counted, number, short } from "../format.ts";
import type { Live } from "./live.ts";
import { orDash } from "./node_table.tsx";
import { CompactPartitionMap } from "./partition_map_compact.tsx";
import { type CellKind, cellKind, describeCell, partitionTitle } from "./replica_cell.ts";
import { Dialog, Section } from "./ui.tsx";
import {
  ActionList,
  type AdminAction,
  Confirm,
  moveAction,
  transferAction,
} from "./admin_actions.tsx";

const TABLE_PARTITIONS_MAX = 24;
const TABLE_MEMBERS_MAX = 12;

function Legend({ view }: { view: DashboardView }) {
  // Permanent learners exist on read replicas, and in the meta group of a large cluster.
  const hasLearners = view.partitions.some(({ replicas }) =>
    replicas.some(({ role, change }) => role === "learner" && change === undefined)
  );
  const legend: Readonly<Record<CellKind, string>> = {
    leader: "leader",
    voter: "follower",
    learner: "non-voter",
    behind: "lagging",
    "no-leader": "no leader",
    candidate: "candidate",
    adding: "being added",
    removing: "being removed",
    silent: "node unreachable",
    broken: "damaged",
  };
  const entries = Object.entries(legend).filter(([kind]) => kind !== "learner" || hasLearners);
  return (
    <span class="legend">
      {entries.map(([kind, words]) => (
        <span key={kind}>
          <i class={`cell ${kind}`} />
          {words}
        </span>
      ))}
    </span>
  );
}

export function PartitionMap({ live, view }: { live: Live; view: DashboardView }) {
  const [open, setOpen] = useState<number | undefined>(undefined);
  const { partitions, members } = view;
  const small = partitions.length <= TABLE_PARTITIONS_MAX && members.length <= TABLE_MEMBERS_MAX;
  const shown = partitions.find(({ partition }) => partition === open);
  return (
    <Section
      id="partitions"
      title="Partitions"
      note={`${counted(dataPartitions(view).length, "Raft group")}${
        view.copies === undefined ? "" : `, replication factor ${view.copies}`
      }`}
      side={<Legend view={view} />}
    >
      <div class="card">
        {small
          ? <MapTable view={view} onOpen={setOpen} />
          : <CompactPartitionMap view={view} onOpen={setOpen} />}
      </div>
      {shown === undefined ? null : (
        <PartitionCard
          key={`card ${shown.partition}`}
          live={live}
          view={view}
          row={shown}
          onClose={() => setOpen(undefined)}
        />
      )}
    </Section>
  );
}

function cellText(kind: CellKind, { behind, unapplied }: ReplicaCell): string {
  if (kind === "leader") return "leader";
  if (kind === "adding") return behind !== undefined && behind > 0 ? `−${short(behind)}` : "new";
  if (kind === "removing") return "leaving";
  if (kind === "learner") return "non-voter";
  if (kind === "broken") return "damaged";
  if (kind === "no-leader") return "no leader";
  if (kind === "candidate") return "candidate";
  if (kind === "behind") return `−${short(Math.max(behind ?? 0, unapplied ?? 0))}`;
  return "";
}

const FOOT_ROWS: Readonly<Record<string, (row: PartitionRow) => string>> = {
  term: ({ term }) => String(term ?? ""),
  commit: ({ commitIndex }) => commitIndex === undefined ? "" : short(commitIndex),
  keys: ({ keys }) => keys === undefined ? "" : short(keys),
};

function MapTable({ view, onOpen }: { view: DashboardView; onOpen: (partition: number) => void }) {
  const { partitions, members } = view;
  return (
    <div class="scroll">
      <table class="map" onKeyDown={moveFocus}>
        <thead>
          <tr>
            <th scope="col">
              <span class="sr">node</span>
            </th>
            {partitions.map(({ partition }) => (
              <th key={`p${partition}`} scope="col" class={partition === 0 ? "meta" : ""}>
                {partition === 0 ? "meta" : partition}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {members.map((member, index) => (
            <tr key={member.nodeId} class={isUnreachable(member) ? "silent" : ""}>
              <th scope="row">{member.name}</th>
              {partitions.map((row) => {
                const cell = row.replicas.find((replica) => replica.member === index);
                if (cell === undefined) {
                  return (
                    <td key={`p${row.partition}`}>
                      <i class="none" />
                    </td>
                  );
                }
                const kind = cellKind(member, cell);
                const words = describeCell(member, row, cell);
                return (
                  <td key={`p${row.partition}`}>
                    <button
                      type="button"
                      class={`cell ${kind}${cell.role === "leader" ? " leads" : ""}`}
                      title={`${partitionTitle(row.partition)} on ${member.name}: ${words}`}
                      aria-label={`${partitionTitle(row.partition)} on ${member.name}: ${words}`}
                      onClick={() => onOpen(row.partition)}
                    >
                      <span>{cellText(kind, cell)}</span>
                    </button>
                  </td>
                );
              })}
            </tr>
          ))}
        </tbody>
        <tfoot>
          {Object.entries(FOOT_ROWS).map(([name, text]) => (
            <tr key={name}>
              <th scope="row">{name}</th>
              {partitions.map((row) => <td key={`p${row.partition}`}>{text(row)}</td>)}
            </tr>
          ))}
        </tfoot>
      </table>
    </div>
  );
}

/** Moves the focus between cells with the arrow keys. */
function moveFocus(event: KeyboardEvent): void {
  const steps: Readonly<Record<string, readonly [number, number]>> = {
    ArrowLeft: [-1, 0],
    ArrowRight: [1, 0],
    ArrowUp: [0, -1],
    ArrowDown: [0, 1],
  };
  const step = steps[event.key];
  const from = (event.target as HTMLElement).closest("td");
  if (step === undefined || from === null) return;
  const table = from.closest("table")!;
  const rows = [...table.tBodies[0].rows];
  let x = from.cellIndex;
  let y = rows.indexOf(from.parentElement as HTMLTableRowElement);
  for (;;) {
    x += step[0];
    y += step[1];
    const next = rows[y]?.cells[x];
    if (next === undefined || next.tagName === "TH") return;
    const button = next.querySelector("button");
    if (button === null) continue;
    event.preventDefault();
    return button.focus();
  }
}

/** Dialog with a partition's details and its admin actions. */
function PartitionCard(
  props: { live: Live; view: DashboardView; row: PartitionRow; onClose: () => void },
) {
  const { live, view, row, onClose } = props;
  const [operation, setOperation] = useState<AdminAction | undefined>(undefined);
  const [from, setFrom] = useState("");
  const { partition, replicas, leader } = row;
  const isData = partition !== 0;
  const leaderName = leader === undefined ? undefined : view.members[leader].name;
  const voters = replicas.filter(({ role }) => role !== "learner");
  const candidates = voters.map(({ member }) => view.members[member])
    .filter((member) => member.name !== leaderName && !isUnreachable(member));
  const targets = view.members.filter((member, index) =>
    member.state === "active" && member.role === undefined && !isUnreachable(member) &&
    !replicas.some((cell) => cell.member === index)
  );
  const load = live.loads.findPartition(row);
  const rates = load && `${short(load.reads)} reads, ${short(load.writes)} writes, ` +
      bytes(load.readBytes + load.writtenBytes);
  const slots = row.slots.map(([start, end]) => `${start}–${end - 1}`).join(", ");
  return (
    <Dialog title={partitionTitle(partition)} onClose={onClose}>
      {operation !== undefined
        ? <Confirm verb={operation} onBack={() => setOperation(undefined)} onDone={onClose} />
        : (
          <div>
            <dl class="facts">
              <Fact name="Leader" value={leaderName ?? "unknown"} />
              <Fact name="Term" value={orDash(row.term, String)} />
              <Fact name="Committed" value={orDash(row.commitIndex, number)} />
              <Fact name="Per second" value={rates} />
              <Fact
                name="Data"
                value={row.dataBytes === undefined ? undefined : bytes(row.dataBytes)}
              />
              <Fact name="Keys" value={isData ? orDash(row.keys, number) : undefined} />
              <Fact name="Slots" value={isData ? slots : undefined} />
              <Fact name="Preferred zone" value={row.preferredZone} />
            </dl>
            <table class="plain">
              <thead>
                <tr>
                  <th>Node</th>
                  <th>Replica</th>
                </tr>
              </thead>
              <tbody>
                {replicas.map((cell) => (
                  <tr key={`r${cell.member}`}>
                    <td>
                      <i class={`cell ${cellKind(view.members[cell.member], cell)}`} />{" "}
                      {view.members[cell.member].name}
                    </td>
                    <td>{describeCell(view.members[cell.member], row, cell)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
            {!isData ? null : (
              <div>
                <ActionList
                  title="Transfer leadership to"
                  verbs={candidates.map(({ name }) => transferAction(partition, leaderName, name))}
                  onPick={setOperation}
                />
                {targets.length === 0 ? null : (
                  <div class="verbs">
                    <span class="dim">Move the replica from</span>
                    {voters.map(({ member }) => view.members[member].name).map((name) => (
                      <button
                        type="button"
                        key={`from ${name}`}
                        aria-pressed={String(name === from)}
                        onClick={() => setFrom(name === from ? "" : name)}
                      >
                        {name}
                      </button>
                    ))}
                  </div>
                )}
                {from === "" ? null : (
                  <ActionList
                    title="to"
                    verbs={targets.map(({ name }) => moveAction(partition, from, name))}
                    onPick={setOperation}
                  />
                )}
              </div>
            )}
          </div>
        )}
    </Dialog>
  );
}

/** A term and its description, or nothing if there is no value. */
export function Fact({ name, value }: { name: string; value: string | undefined }) {
  if (value === undefined) return null;
  return (
    <div>
      <dt>{name}</dt>
      <dd>{value}</dd>
    </div>
  );
}
