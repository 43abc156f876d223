// Health checks that derive findings from a dashboard view: lost quorum, missing leaders, stuck
// locks, unreachable members, exhausted resources and damaged replicas. All are pure functions.

import { describeFullDisks } from "../base/views/conditions.ts";
import { reportsDamage } from "../base/views/replica_trouble.ts";
import {
  capitalize,
  dataPartitions,
  type Finding,
  isJoining,
  isUnreachable,
  nameFailure,
  sinceLast,
  voters,
} from "./finding.ts";
import type { DashboardView, MemberRow, PartitionRow } from "./view.ts";
import { describeTolerance, findLostZones } from "./partial_failures.ts";
import { bytes, counted, duration, list, partitionsText } from "./format.ts";

/** Lag at which a replica is reported as catching up. Less is normal under load. */
const BEHIND_ENTRIES = 10_000;
/** A leadership transfer leaves a partition briefly leaderless, so shorter gaps are not faults. */
const HANDOVER_MS_MAX = 300;
/** Fraction of the memory limit at which to warn, early enough for an operator to react. */
const MEMORY_SHORT_SHARE = 0.9;
/** Age up to which a slow sync is quoted in the finding for its disk. */
const SLOW_DISK_SHOWN_MS = 60_000;

/** Returns the number of usable voters and the quorum size. */
function countQuorum(
  view: DashboardView,
  partition: PartitionRow,
): { alive: number; needed: number } {
  const all = voters(partition);
  const alive = all.filter((replica) =>
    !isUnreachable(view.members[replica.member]) && !reportsDamage(replica)
  );
  return { alive: alive.length, needed: (all.length >> 1) + 1 };
}

function lacksQuorum(view: DashboardView, partition: PartitionRow): boolean {
  const { alive, needed } = countQuorum(view, partition);
  return alive < needed;
}

// Availability.

export function leaderless(view: DashboardView): Finding[] {
  const gone = view.partitions.filter(({ leader }) => leader === undefined);
  // The leader is known but unreachable, and no successor has been elected yet.
  const mute = view.partitions.filter(({ leader }) =>
    leader !== undefined && isUnreachable(view.members[leader])
  );
  const stuck = view.partitions.filter((row) =>
    (gone.includes(row) || mute.includes(row)) && lacksQuorum(view, row)
  );
  const findings: Finding[] = [];
  const between = gone.filter((row) => !stuck.includes(row) && isHandover(view, row));
  if (between.length > 0) {
    const partitions = between.map(({ partition }) => partition);
    findings.push({
      // Handovers are routine, and too short to change the banner's state.
      tone: "note",
      what: `${capitalize(partitionsText(partitions))} ${
        between.length === 1 ? "is changing its leader" : "are changing their leaders"
      }.`,
      doing: "Requests wait for a few milliseconds.",
      partitions,
    });
  }
  const electing = [...gone, ...mute].filter((row) =>
    !stuck.includes(row) && !between.includes(row)
  );
  if (stuck.length > 0) {
    const partitions = stuck.map(({ partition }) => partition);
    const missing = new Set(
      stuck.flatMap((row) => voters(row).map(({ member }) => view.members[member]))
        .filter(isUnreachable).map(({ name }) => name),
    );
    const names = [...missing];
    findings.push({
      tone: "broken",
      what: describeLostMajority(view, partitions),
      forMs: longest(stuck),
      doing: names.length === 0
        ? "Too few undamaged replicas remain; an operator must restore one."
        : `Requests fail, but no data is lost: service resumes automatically once enough of ${
          list(names)
        } are reachable again. Restart them with their data.`,
      partitions,
      members: names,
    });
  }
  if (electing.length > 0) {
    const partitions = electing.map(({ partition }) => partition);
    const formerly = new Set(
      mute.filter((row) => electing.includes(row)).map(({ leader }) => view.members[leader!].name),
    );
    findings.push({
      tone: "broken",
      what: formerly.size === 0
        ? `${capitalize(partitionsText(partitions))} ${
          electing.length === 1 ? "has" : "have"
        } no leader.`
        : `${list([...formerly])} stopped responding while leading ${partitionsText(partitions)}.`,
      forMs: longest(electing),
      doing: `The other replicas are electing ${
        electing.length === 1 ? "a new leader" : "new leaders"
      }. Requests wait for that, or fail at their timeout.`,
      partitions,
    });
  }
  return findings;
}

function describeLostMajority(view: DashboardView, groups: readonly number[]): string {
  // The meta group matters to clients less than their partitions, and fails with them.
  const data = groups.filter((partition) => partition !== 0);
  const subject = data.length > 1 && data.length === dataPartitions(view).length
    ? `All ${data.length} partitions`
    : capitalize(partitionsText(data.length === 0 ? groups : data));
  return `${subject} ${data.length > 1 ? "have lost their" : "has lost its"} majority.`;
}

/** Reports whether the leader was lost only just now, with all voters still reachable. */
function isHandover(view: DashboardView, row: PartitionRow): boolean {
  // No replica has reported the loss yet if it is newer than their reports.
  return (row.leaderlessMs ?? 0) < HANDOVER_MS_MAX &&
    voters(row).every(({ member }) => !isUnreachable(view.members[member]));
}

function longest(rows: readonly PartitionRow[]): number | undefined {
  const known = rows.flatMap(({ leaderlessMs }) => leaderlessMs ?? []);
  return known.length === 0 ? undefined : Math.max(...known);
}

/** Reports keys that are locked by an in-doubt cross-partition transaction. */
export function lockedKeys(view: DashboardView): Finding[] {
  return dataPartitions(view).flatMap((row): Finding[] => {
    if (row.locks === undefined) return [];
    const { count, forMs, keys, partitions } = row.locks;
    const lost = view.partitions.filter((other) =>
      partitions.includes(other.partition) && lacksQuorum(view, other)
    );
    const named = lost.map(({ partition }) => partition);
    // A token with prefixes is shown no key names.
    const shown = keys.length === 0
      ? "locked keys"
      : `${list([...keys])}${count > keys.length ? " and others" : ""}`;
    const waits = named.length === 0
      ? `Recovery is in progress: it spans ${partitionsText([...partitions])}.`
      : `They are unlocked once ${
        partitionsText(named)
      } can be used again. If the loss is permanent, ` +
        `kv transactions abort ${named[0]} unlocks them.`;
    return [{
      tone: "degraded",
      what: `${counted(count, "key")} of partition ${row.partition} ${
        count === 1 ? "is" : "are"
      } locked by an unfinished transaction.`,
      forMs,
      doing: `Requests for ${shown} wait. ${waits}`,
      partitions: [row.partition],
    }];
  });
}

export function unreachableMembers(view: DashboardView): Finding[] {
  const zones = findLostZones(view);
  const alone = view.members.filter((member) =>
    isUnreachable(member) && !zones.includes(member.zone!) && !isJoining(view, member)
  );
  return alone.map((member): Finding => {
    const index = view.members.indexOf(member);
    const hosted = dataPartitions(view)
      .filter(({ replicas }) => replicas.some((replica) => replica.member === index));
    const atTheEdge = hosted.filter((row) => {
      const { alive, needed } = countQuorum(view, row);
      return alive === needed;
    });
    const stopped = hosted.filter((row) => lacksQuorum(view, row));
    const isElecting = hosted.some(({ leader }) => leader === undefined || leader === index);
    const forMs = member.status === "alive" ? undefined : member.statusForMs;
    return {
      tone: "degraded",
      what: view.tolerance?.dead?.includes(member.name)
        ? `${member.name} has been declared dead.`
        : forMs === undefined
        ? `${member.name} is unreachable.`
        : `${member.name} has been ${nameFailure(member)} for ${duration(forMs)}.`,
      doing: stopped.length > 0
        ? `Too few other replicas remain for ${
          counted(stopped.length, "partition")
        }: restart it with its data.`
        : `${
          hosted.length === 0
            ? "It holds no replicas."
            : atTheEdge.length === 0
            ? `Enough other replicas remain for its ${counted(hosted.length, "partition")}.`
            : `No data is lost${
              isElecting ? "" : " and all requests are served"
            }, but another failure would stop ${counted(atTheEdge.length, "partition")}.`
        } ${describeRepair(view, member, hosted.length, forMs)}`.trim(),
      members: [member.name],
    };
  });
}

/** Describes what the cluster will do about an unreachable member's replicas. */
function describeRepair(
  view: DashboardView,
  member: MemberRow,
  replicaCount: number,
  forMs: number | undefined,
): string {
  if (replicaCount === 0) return "";
  const leaving = view.moves.filter(({ from }) => from.includes(member.name));
  if (leaving.length > 0) {
    return `Its replicas are being rebuilt elsewhere: ${
      counted(leaving.length, "move")
    } in progress.`;
  }
  const copies = Math.max(...dataPartitions(view).map((row) => voters(row).length));
  const others = view.members.filter((member) =>
    !isUnreachable(member) && member.state === "active"
  );
  if (others.length < copies) {
    return `No other node can take its replicas: restart it, or add ${
      others.length + 1 === view.members.length ? "a node" : "nodes"
    }.`;
  }
  if (view.partitions.some((row) => row.partition === 0 && lacksQuorum(view, row))) {
    return "Its replicas cannot be rebuilt while the meta group has no majority.";
  }
  const hosts = (members: readonly MemberRow[]) =>
    new Set(members.map((member) => member.host ?? member)).size;
  const active = view.members.filter(({ state }) => state === "active");
  if (copies % 2 === 1 && hosts(others) < 3 && hosts(active) >= 3) {
    return "Its replicas wait for a third host: restart it, or add a node on another host.";
  }
  const leftMs = view.deadAfterMs - (forMs ?? 0);
  return leftMs > 0
    ? `Unless it returns within ${duration(leftMs)}, its replicas will be rebuilt on other nodes.`
    : "Its replicas are about to be rebuilt on other nodes.";
}

export function fullDisks(view: DashboardView): Finding[] {
  const full = view.members.filter(({ diskLow }) => diskLow);
  if (full.length === 0) return [];
  const names = full.map(({ name }) => name);
  const leads = full.reduce((sum, member) => sum + member.leads, 0);
  const free = full.length === 1 && full[0].diskFreeBytes !== undefined
    ? ` (${bytes(full[0].diskFreeBytes)} left)`
    : "";
  return [{
    tone: leads > 0 ? "broken" : "degraded",
    what: `${capitalize(describeFullDisks(names))}${free}.`,
    forMs: sinceLast(view, "disk-low", names),
    doing: leads > 0
      ? `Writes to the ${
        counted(leads, "partition")
      } led there are rejected with “disk-full”. No data is lost and reads continue. Leadership is ` +
        "moving to nodes with free space. Free some space; recovery is automatic."
      : view.tolerance?.fullDisks !== undefined
      ? `A disk without room for the log counts as failed. ${
        describeTolerance(view)
      } Free some space; recovery is automatic.`
      : "Its partitions are led elsewhere. Free some space; recovery is automatic.",
    members: names,
  }];
}

function adviseOnMemory(members: readonly MemberRow[]): string {
  return members.every(({ tiering }) => tiering !== undefined && tiering.state !== "off")
    ? "Delete keys, add a node, or raise --memory-max."
    : "Delete keys, add a node, raise --memory-max, or turn on --tiering.";
}

/** Reports members that are at or near their memory limit. */
export function fullMemories(view: DashboardView): Finding[] {
  const findings: Finding[] = [];
  const full = view.members.filter(({ memoryFull }) => memoryFull);
  if (full.length > 0) {
    const names = full.map(({ name }) => name);
    const holdsData = full.some(({ replicas }) => replicas > 0);
    findings.push({
      tone: holdsData ? "broken" : "degraded",
      what: `The memory of ${list(names)} is full.`,
      doing: holdsData
        ? "Writes that store values in its partitions are rejected with “memory-full”. No data is " +
          "lost; reads, deletes and expiry continue. " + adviseOnMemory(full)
        : "It holds no partitions and will not be assigned any. Raise --memory-max.",
      members: names,
    });
  }
  const short = view.members.filter(({ memoryFull, memoryFill }) =>
    !memoryFull && memoryFill !== undefined && memoryFill >= MEMORY_SHORT_SHARE
  );
  if (short.length > 0) {
    const names = short.map(({ name }) => name);
    const percent = Math.floor(100 * Math.max(...short.map(({ memoryFill }) => memoryFill!)));
    findings.push({
      tone: "degraded",
      what: `The memory of ${list(names)} is almost full (${percent}\u00a0%).`,
      doing: "At 100\u00a0% writes that store values are rejected. " +
        adviseOnMemory(short),
      members: names,
    });
  }
  return findings;
}

// Reduced redundancy and performance.

export function damagedReplicas(view: DashboardView): Finding[] {
  const found: Finding[] = [];
  const damaged = view.partitions.filter(({ replicas }) => replicas.some(reportsDamage));
  if (damaged.length > 0) {
    const members = new Set(
      damaged.flatMap(({ replicas }) =>
        replicas.filter(reportsDamage)
          .map(({ member }) => view.members[member].name)
      ),
    );
    const partitions = damaged.map(({ partition }) => partition);
    found.push({
      tone: "degraded",
      what: `${list([...members])} lost acknowledged data of ${partitionsText(partitions)}.`,
      doing: "The damaged replicas no longer vote or serve requests, and are being replaced from " +
        "healthy replicas. Check the disk.",
      partitions,
      members: [...members],
    });
  }
  const waiting = view.partitions.filter(({ replicas }) =>
    replicas.some(({ trouble }) => trouble === "awaiting-snapshot")
  );
  if (waiting.length > 0) {
    const partitions = waiting.map(({ partition }) => partition);
    found.push({
      tone: "busy",
      what: `${capitalize(partitionsText(partitions))} ${
        waiting.length === 1 ? "has a replica" : "have replicas"
      } waiting for a snapshot.`,
      doing: "These replicas cannot serve or lead until their leader has sent the snapshot.",
      partitions,
    });
  }
  return found;
}

export function laggingReplicas(view: DashboardView): Finding[] {
  const behind = view.partitions.filter(({ replicas }) =>
    replicas.some((replica) =>
      replica.change !== "adding" && !isUnreachable(view.members[replica.member]) &&
      Math.max(replica.behind ?? 0, replica.unapplied ?? 0) >= BEHIND_ENTRIES
    )
  );
  if (behind.length === 0) return [];
  const partitions = behind.map(({ partition }) => partition);
  return [{
    tone: "busy",
    what: `${behind.length === 1 ? "A replica" : "Replicas"} of ${partitionsText(partitions)} ${
      behind.length === 1 ? "is" : "are"
    } catching up.`,
    doing: "The leader is sending the missing entries.",
    reassurance: "Requests are served in the meantime.",
    partitions,
  }];
}

export function slowDisks(view: DashboardView): Finding[] {
  // The node decides whether its disk is slow. A single slow sync is only an event.
  const slow = view.members.filter(({ diskSlow }) => diskSlow);
  const names = slow.map(({ name }) => name);
  const recent = view.happenings.filter(({ kind, member, atMs }) =>
    kind === "disk-slow" && names.includes(member) && view.atMs - atMs < SLOW_DISK_SHOWN_MS
  );
  if (names.every((name) => view.tolerance?.stalledDisks.includes(name))) return [];
  const worstMs = Math.max(0, ...recent.map(({ durationMs }) => durationMs ?? 0));
  const leads = slow.reduce((sum, member) => sum + member.leads, 0);
  return [{
    tone: "degraded",
    what: `The ${names.length === 1 ? "disk" : "disks"} of ${list(names)} ${
      names.length === 1 ? "is" : "are"
    } slow${worstMs === 0 ? "" : `: a sync took ${duration(worstMs)}`}.`,
    ...(recent.length === 0 ? {} : { forMs: Math.max(0, view.atMs - recent[0].atMs) }),
    // Nodes that share a disk are all slow together, so leadership cannot always move away.
    doing: leads === 0
      ? `Other nodes lead ${
        names.length === 1 ? "its partitions until it has" : "their partitions until they have"
      } been fast for a minute.`
      : "A write needs only a majority of disks, but is delayed if that majority includes a slow one.",
    members: names,
  }];
}

/** Reports damaged value files, and members whose `--tiering` has no effect yet. */
export function tieringFaults(view: DashboardView): Finding[] {
  const findings: Finding[] = [];
  const damaged = view.members.filter(({ tiering }) => tiering?.damagedFiles).map(({ name }) =>
    name
  );
  if (damaged.length > 0) {
    findings.push({
      tone: "degraded",
      what: `Value files of ${list(damaged)} are damaged.`,
      doing:
        "Damaged values are never served, and are repaired from other replicas. Check the disk.",
      members: damaged,
    });
  }
  const waiting = view.members.filter(({ tiering }) => tiering?.state === "waiting")
    .map(({ name }) => name);
  if (waiting.length > 0) {
    findings.push({
      tone: "note",
      what: `Tiering has no effect yet on ${list(waiting)}.`,
      doing: "All values stay in memory until the cluster's feature level is raised.",
      members: waiting,
    });
  }
  return findings;
}
