// Health checks that derive findings from a dashboard view: lost quorum, missing leaders, stuck
// locks, unreachable members, exhausted resources and damaged replicas. All are pure functions.

import { capital, dataPartitions, type Finding, isSilent, sinceLast, voters } from "./finding.ts";
import type { DashboardView, MemberRow, PartitionRow } from "./view.ts";
import { bytes, counted, duration, list, partitionsText } from "./words.ts";

/** Lag at which a replica is reported as catching up. Less is normal under load. */
const BEHIND_ENTRIES = 10_000;
/** A leadership transfer leaves a partition briefly leaderless, so shorter gaps are not faults. */
const HANDOVER_MS_MAX = 300;
/** Fraction of the memory limit at which to warn, early enough for an operator to react. */
const MEMORY_SHORT_SHARE = 0.9;
/** How long a slow fsync stays in the findings. */
const SLOW_DISK_SHOWN_MS = 60_000;

/** Returns the number of usable voters and the quorum size. */
function quorumOf(view: DashboardView, partition: PartitionRow): { alive: number; needed: number } {
  const all = voters(partition);
  const alive = all.filter(({ member, trouble }) =>
    !isSilent(view.members[member]) && !trouble?.startsWith("corrupt")
  );
  return { alive: alive.length, needed: (all.length >> 1) + 1 };
}

// Availability.

export function leaderless(view: DashboardView): Finding[] {
  const gone = view.partitions.filter(({ leader }) => leader === undefined);
  // The leader is known but unreachable, and no successor has been elected yet.
  const mute = view.partitions.filter(({ leader }) =>
    leader !== undefined && isSilent(view.members[leader])
  );
  const stuck = gone.filter((row) => {
    const { alive, needed } = quorumOf(view, row);
    return alive < needed;
  });
  const findings: Finding[] = [];
  const between = gone.filter((row) => !stuck.includes(row) && isHandover(view, row));
  if (between.length > 0) {
    const partitions = between.map(({ partition }) => partition);
    findings.push({
      tone: "busy",
      what: `${capital(partitionsText(partitions))} ${
        between.length === 1 ? "changes its leader" : "change their leaders"
      }.`,
      doing: "It takes some milliseconds; requests wait meanwhile.",
      partitions,
    });
  }
  const electing = [
    ...gone.filter((row) => !stuck.includes(row) && !between.includes(row)),
    ...mute,
  ];
  if (stuck.length > 0) {
    const partitions = stuck.map(({ partition }) => partition);
    const missing = new Set(
      stuck.flatMap((row) => voters(row).map(({ member }) => view.members[member]))
        .filter(isSilent).map(({ name }) => name),
    );
    const names = [...missing];
    findings.push({
      tone: "broken",
      what: `${capital(partitionsText(partitions))} ${
        stuck.length === 1 ? "has" : "have"
      } lost the majority of replicas and can’t be used.`,
      forMs: longest(stuck),
      doing: names.length === 0
        ? "Too few undamaged replicas are left; an operator has to bring one back."
        : `Nothing is lost: ${stuck.length === 1 ? "it comes" : "they come"} back by ${
          stuck.length === 1 ? "itself" : "themselves"
        } as soon as enough of ${list(names)} answer again. Start them with their data.`,
      partitions,
      members: names,
    });
  }
  if (electing.length > 0) {
    const partitions = electing.map(({ partition }) => partition);
    const formerly = new Set(
      mute.map(({ leader }) => view.members[leader!].name),
    );
    findings.push({
      tone: "broken",
      what: formerly.size === 0
        ? `${capital(partitionsText(partitions))} ${
          electing.length === 1 ? "has" : "have"
        } no leader.`
        : `${list([...formerly])} stopped answering and led ${partitionsText(partitions)}.`,
      forMs: longest(electing),
      doing: `The other replicas are electing ${
        electing.length === 1 ? "a new leader" : "new leaders"
      }; requests wait meanwhile. It takes a second or two.`,
      partitions,
    });
  }
  return findings;
}

/** Reports whether the leader was lost only just now, with all voters still reachable. */
function isHandover(view: DashboardView, row: PartitionRow): boolean {
  return row.leaderlessMs !== undefined && row.leaderlessMs < HANDOVER_MS_MAX &&
    voters(row).every(({ member }) => !isSilent(view.members[member]));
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
    const lost = view.partitions.filter((other) => {
      const { alive, needed } = quorumOf(view, other);
      return partitions.includes(other.partition) && alive < needed;
    });
    const named = lost.map(({ partition }) => partition);
    // A token with prefixes is shown no key names.
    const shown = keys.length === 0
      ? "locked keys"
      : `${list([...keys])}${count > keys.length ? " and others" : ""}`;
    const waits = named.length === 0
      ? `The nodes are ending it: it spans ${partitionsText([...partitions])}.`
      : `They are free once ${
        partitionsText(named)
      } can be used again. If that is lost for good, ` +
        `kv transactions abort ${named[0]} frees them.`;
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

export function silentMembers(view: DashboardView): Finding[] {
  return view.members.filter(isSilent).map((member): Finding => {
    const index = view.members.indexOf(member);
    const held = dataPartitions(view)
      .filter(({ replicas }) => replicas.some((replica) => replica.member === index));
    const atTheEdge = held.filter((row) => {
      const { alive, needed } = quorumOf(view, row);
      return alive === needed;
    });
    const isElecting = held.some(({ leader }) => leader === undefined || leader === index);
    const forMs = member.status === "alive" ? undefined : member.statusForMs;
    return {
      tone: "degraded",
      what: `${member.name} does not answer.`,
      forMs,
      doing: `${
        held.length === 0
          ? "It held no replica."
          : atTheEdge.length === 0
          ? `The ${counted(held.length, "partition")} it holds a replica of have others enough.`
          : `Nothing is lost${
            isElecting ? "" : " and all requests are served"
          }, but another failure would stop ${counted(atTheEdge.length, "partition")}.`
      } ${whatFollows(view, member, held.length, forMs)}`.trim(),
      members: [member.name],
    };
  });
}

/** Describes what the cluster will do about an unreachable member's replicas. */
function whatFollows(
  view: DashboardView,
  member: MemberRow,
  held: number,
  forMs: number | undefined,
): string {
  if (held === 0) return "";
  const leaving = view.moves.filter(({ from }) => from.includes(member.name));
  if (leaving.length > 0) {
    return `Its replicas are being built anew elsewhere: ${
      counted(leaving.length, "move")
    } under way.`;
  }
  const copies = Math.max(...dataPartitions(view).map((row) => voters(row).length));
  const others = view.members.filter((one) => !isSilent(one) && one.state === "active").length;
  if (others < copies) {
    return `There is no other node to put its replicas on: start it again, or add ${
      others + 1 === view.members.length ? "one" : "others"
    }.`;
  }
  const leftMs = view.deadAfterMs - (forMs ?? 0);
  return leftMs > 0
    ? `Unless it returns within ${duration(leftMs)}, its replicas are built anew on other nodes.`
    : "Its replicas are about to be built anew on other nodes.";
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
    what: `The ${full.length === 1 ? "disk" : "disks"} of ${list(names)} ${
      full.length === 1 ? "is" : "are"
    } full${free}.`,
    forMs: sinceLast(view, "disk-low", names),
    doing: leads > 0
      ? `Writes to the ${
        counted(leads, "partition")
      } led there are refused with “disk-full”, and nothing is lost; reads go on. Leadership is handed ` +
        "to nodes with room. Free some space: it recovers by itself."
      : "Its partitions are led elsewhere, and all requests are served. Free some space: it recovers by itself.",
    members: names,
  }];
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
        ? "Writes that store values in the partitions held there are refused with “memory-full”, and nothing is " +
          "lost; reads, deletes and expiry go on. Delete keys, add a node, or allow more with --memory-max."
        : "It holds no partition, and gets none. Allow more with --memory-max.",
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
      doing: "All requests are served; at 100\u00a0% writes that store values are refused. " +
        "Delete keys, add a node, or allow more with --memory-max.",
      members: names,
    });
  }
  return findings;
}

// Reduced redundancy and performance.

export function damagedReplicas(view: DashboardView): Finding[] {
  const found: Finding[] = [];
  const damaged = view.partitions.filter(({ replicas }) =>
    replicas.some(({ trouble }) => trouble?.startsWith("corrupt"))
  );
  if (damaged.length > 0) {
    const members = new Set(
      damaged.flatMap(({ replicas }) =>
        replicas.filter(({ trouble }) => trouble?.startsWith("corrupt"))
          .map(({ member }) => view.members[member].name)
      ),
    );
    const partitions = damaged.map(({ partition }) => partition);
    found.push({
      tone: "degraded",
      what: `${list([...members])} lost acknowledged data of ${partitionsText(partitions)}.`,
      doing: "The damage was noticed: these replicas no longer vote or answer, and the others " +
        "replace them with fresh copies. Look at the disk.",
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
      what: `${capital(partitionsText(partitions))} ${
        waiting.length === 1 ? "has a replica that waits" : "have replicas that wait"
      } for a snapshot.`,
      doing: "The leaders send it; until then these replicas neither serve nor lead.",
      partitions,
    });
  }
  return found;
}

export function laggingReplicas(view: DashboardView): Finding[] {
  const behind = view.partitions.filter(({ replicas }) =>
    replicas.some((replica) =>
      replica.change !== "adding" && !isSilent(view.members[replica.member]) &&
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
    doing: "The leader sends what is missing; requests are served meanwhile.",
    partitions,
  }];
}

export function slowDisks(view: DashboardView): Finding[] {
  const recent = view.happenings.filter(({ kind, atMs }) =>
    kind === "disk-slow" && view.atMs - atMs < SLOW_DISK_SHOWN_MS
  );
  const slow = view.members.filter(({ diskSlow }) => diskSlow);
  const names = [
    ...new Set([...recent.map(({ member }) => member), ...slow.map(({ name }) => name)]),
  ];
  if (names.length === 0) return [];
  const worstMs = Math.max(0, ...recent.map(({ durationMs }) => durationMs ?? 0));
  const leads = slow.reduce((sum, member) => sum + member.leads, 0);
  return [{
    tone: "degraded",
    what: `The ${names.length === 1 ? "disk" : "disks"} of ${list(names)} ${
      names.length === 1 ? "is" : "are"
    } slow${worstMs === 0 ? "" : `: a sync took ${duration(worstMs)}`}.`,
    ...(recent.length === 0 ? {} : { forMs: Math.max(0, view.atMs - recent[0].atMs) }),
    // Nodes that share a disk are all slow together, so leadership cannot always move away.
    doing: slow.length === names.length && leads === 0
      ? `Other nodes lead ${
        names.length === 1 ? "its partitions until it has" : "their partitions until they have"
      } been quick for a minute.`
      : "A write needs the disks of a majority only; those that need this one wait for it.",
    members: names,
  }];
}
