// Names the anomalies in an illegal history of registers, keys or sets, in O(n log n) time.
//
// A read is outdated if every write that could have supplied its value was certainly overwritten
// before the read started. The classification only explains a verdict and never decides one: it
// assumes that keys start absent, and some illegal histories contain none of these patterns.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import { canonical, valueKey } from "../models/values.ts";
import { type FinalReads, findFinalReads, provesLoss } from "./final_reads.ts";
import {
  type Access,
  formatSet,
  formatValue,
  groupBy,
  isSetHistory,
  listAccesses,
} from "./register_accesses.ts";

/** The anomaly types, with the most specific first. */
export const REGISTER_ANOMALY_TYPES = [
  "read skew",
  "misdirected read",
  "value never written",
  "dirty read",
  "retry applied twice",
  "duplicated write",
  "lost write",
  "expired key reappeared",
  "stale read",
  "failed write took effect",
  "failed delete took effect",
  "lost update",
  "write skew",
  "ignored condition",
  "revision rollback",
] as const;

export interface RegisterAnomaly {
  readonly type: typeof REGISTER_ANOMALY_TYPES[number];
  /** Description in terms of the history, without the type or a full stop. */
  readonly text: string;
  /** The operations involved. The last one observed the anomaly. */
  readonly operations: readonly Operation[];
}

/** Proof that a key had the value of `access` at some point between two history positions. */
interface Sighting {
  readonly access: Access;
  readonly value: string;
  readonly from: number;
  readonly to: number;
}

function identify(value: Json | undefined): string {
  return `${typeof value} ${valueKey(value)}`;
}

const ABSENT = identify(null);

function endOf({ operation, isDeferred }: Access): number {
  return isDeferred ? Infinity : operation.return ?? Infinity;
}

/** Formats where and when an operation completed, such as " by n1 at 2.310 s". */
function formatPlace({ node, returnedMs, line }: Operation, preposition: string): string {
  // A time since the Unix epoch is less useful than a line number.
  const when = returnedMs !== undefined && returnedMs < 1e10
    ? ` at ${(returnedMs / 1000).toFixed(3)} s`
    : line === undefined
    ? ""
    : ` (line ${line})`;
  return `${node === undefined ? "" : ` ${preposition} ${node}`}${when}`;
}

function formatRead({ label, value, operation }: Access, adjective = ""): string {
  const result = value === null
    ? "found nothing"
    : `returned ${adjective === "" ? "" : `the ${adjective} value `}${formatValue(value)}`;
  return `${label} ${result}${formatPlace(operation, "on")}`;
}

function formatAccess(access: Access): string {
  return access.kind === "write"
    ? `${access.label} was acknowledged${formatPlace(access.operation, "by")}`
    : formatRead(access);
}

/** Returns a lookup of the latest sighting that ended before a position and has another value. */
function indexSightings(
  sightings: readonly Sighting[],
): (before: number, except: string) => Sighting | undefined {
  const sorted = [...sightings].sort((a, b) => a.to - b.to);
  // For each prefix, the two latest sightings with distinct values.
  const latest: Sighting[][] = [];
  for (const sighting of sorted) {
    const all = [...latest.at(-1) ?? [], sighting].sort((a, b) => b.from - a.from);
    const other = all.find(({ value }) => value !== all[0]!.value);
    latest.push(other === undefined ? [all[0]!] : [all[0]!, other]);
  }
  return (before, except) => {
    let [low, high] = [0, sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (sorted[middle]!.to < before) low = middle + 1;
      else high = middle;
    }
    return latest[low - 1]?.find(({ value }) => value !== except);
  };
}

/** Fills in the values of accesses that name only a revision, and drops unresolved accesses. */
function resolveRevisions(accesses: readonly Access[]): Access[] {
  const values = new Map<number | undefined, Json>([[0, null]]);
  for (const { revision, value } of accesses) {
    if (revision !== undefined && revision > 0 && value !== undefined) values.set(revision, value);
  }
  return accesses.flatMap((access) => {
    const value = access.value === undefined ? values.get(access.revision) : access.value;
    return value === undefined ? [] : [{ ...access, value }];
  });
}

function nameDuplicate(write: Operation | undefined): RegisterAnomaly["type"] {
  return (write?.attempts ?? 1) > 1 ? "retry applied twice" : "duplicated write";
}

/** Finds reads of a set that return an element twice. Each element is reported once. */
function findRepeatedElements(operations: readonly Operation[]): RegisterAnomaly[] {
  const nameOf = (operation: Operation, element: Json | undefined) =>
    `element ${canonical(element)} of ${formatSet(operation)}`;
  const inputOf = ({ input }: Operation) => input as { f: string; value?: Json };
  const adds = new Map(
    operations.filter((one) => inputOf(one).f === "add")
      .map((one) => [nameOf(one, inputOf(one).value), one]),
  );
  const findings = new Map<string, RegisterAnomaly>();
  for (const read of operations) {
    if (inputOf(read).f !== "read" || !isKnown(read) || !Array.isArray(read.output)) continue;
    const seen = new Set<string>();
    for (const element of read.output as Json[]) {
      if (seen.size < seen.add(canonical(element)).size) continue;
      const name = nameOf(read, element);
      const add = adds.get(name);
      if (findings.has(name)) continue;
      findings.set(name, {
        type: nameDuplicate(add),
        text: `a read${formatPlace(read, "on")} returned ${name} twice`,
        operations: add === undefined ? [read] : [add, read],
      });
    }
  }
  return [...findings.values()];
}

/** Finds values that were written once but appear at two revisions. */
function findDuplicates(byValue: ReadonlyMap<string, readonly Access[]>): RegisterAnomaly[] {
  return [...byValue].flatMap(([value, accesses]): RegisterAnomaly[] => {
    const writes = accesses.filter(({ kind }) => kind === "write");
    const dated = accesses.filter(({ revision }) => revision !== undefined);
    const second = dated.find(({ revision }) => revision !== dated[0]!.revision);
    if (value === ABSENT || writes.length !== 1 || second === undefined) return [];
    const [low, high] = [dated[0]!, second].sort((a, b) => a.revision! - b.revision!);
    // A second application has a higher revision than the first.
    if (
      high!.kind === "write" && (high!.operation.attempts ?? 1) === 1 &&
      low!.operation.call > endOf(high!)
    ) {
      return [{
        type: "revision rollback",
        text: `${formatAccess(high!)} with revision ${high!.revision}, but ${formatRead(low!)} ` +
          `with revision ${low!.revision}`,
        operations: [high!.operation, low!.operation],
      }];
    }
    return [{
      type: nameDuplicate(writes[0]!.operation),
      text: `${writes[0]!.label} was called once but took effect at revisions ` +
        `${dated[0]!.revision} and ${second.revision}: ${formatRead(second)}`,
      operations: [writes[0]!.operation, second.operation],
    }];
  });
}

/** Finds pairs of conditional writes that both replaced the same revision. */
function findLostUpdates(
  accesses: readonly Access[],
  writers: ReadonlySet<Operation>,
): RegisterAnomaly[] {
  const first = new Map<number, Access>();
  return accesses.flatMap((access): RegisterAnomaly[] => {
    const { kind, revision, operation, key, label } = access;
    if (kind !== "condition" || !revision || !writers.has(operation)) return [];
    const other = first.get(revision) ?? access;
    first.set(revision, other);
    return other.operation === operation ? [] : [{
      type: "lost update",
      text: `${other.label}${formatPlace(other.operation, "on")} and ${label}` +
        `${formatPlace(operation, "on")} both replaced revision ${revision} of ${key}`,
      operations: [other.operation, operation],
    }];
  });
}

/** Finds writes whose revision is not above one that was observed before they were called. */
function findRollbacks(accesses: readonly Access[]): RegisterAnomaly[] {
  const dated = accesses.filter(({ kind, revision }) => kind !== "condition" && revision);
  const ended = dated.toSorted((a, b) => endOf(a) - endOf(b));
  const writes = dated.filter(({ kind }) => kind === "write")
    .sort((a, b) => a.operation.call - b.operation.call);
  let [highest, at]: [Access | undefined, number] = [undefined, 0];
  return writes.flatMap(({ operation, revision, label }): RegisterAnomaly[] => {
    for (; at < ended.length && endOf(ended[at]!) < operation.call; at++) {
      if (ended[at]!.revision! > (highest?.revision ?? 0)) highest = ended[at];
    }
    if (highest === undefined || revision! > highest.revision!) return [];
    return [{
      type: "revision rollback",
      text: `${formatAccess(highest)} with revision ${highest.revision}; the later ${label} got ` +
        `revision ${revision}${
          formatPlace(operation, "on")
        }, so the store was rolled back or has two primaries`,
      operations: [highest.operation, operation],
    }];
  });
}

/** Finds transactions that saw one write of another transaction, but missed a second one. */
function findFracturedReads(accesses: readonly Access[]): RegisterAnomaly[] {
  const nameOf = ({ key, value }: Access) => `${key} ${identify(value)}`;
  const writes = accesses.filter(({ kind }) => kind === "write");
  const writesOf = groupBy(writes, nameOf);
  const writesBy = groupBy(writes, ({ operation }) => String(operation.call));
  const reads = accesses.filter(({ kind, value }) => kind === "read" && value !== undefined);
  const precedes = (read: Access, { operation, revision, value }: Access) =>
    read.revision && revision
      ? read.revision < revision && identify(read.value) !== identify(value)
      : (
        writesOf.get(nameOf(read))?.every((one) => endOf(one) < operation.call) ??
          read.value === null
      );
  return [...groupBy(reads, ({ operation }) => String(operation.call)).values()].flatMap((own) => {
    // A set's reads are classified by element, and its writes have one key each.
    for (const seen of own.length > 1 ? own : []) {
      const [source, ambiguous] = seen.value === null ? [] : writesOf.get(nameOf(seen)) ?? [];
      if (source === undefined || ambiguous !== undefined || !isKnown(source.operation)) continue;
      for (const other of writesBy.get(String(source.operation.call))!) {
        if (other.operation !== source.operation || other.value === null) continue;
        const missed = own.find((read) =>
          read.key === other.key && read.key !== seen.key && precedes(read, other)
        );
        if (missed === undefined) continue;
        return [
          {
            type: "read skew",
            text: `one transaction wrote ${seen.key}=${formatValue(seen.value)} and ${other.key}=` +
              `${formatValue(other.value)}; another saw the first write, but its ` +
              formatRead(missed, "older"),
            operations: [source.operation, missed.operation],
          } satisfies RegisterAnomaly,
        ];
      }
    }
    return [];
  });
}

/** Explains a read whose value no write to its key can have supplied. */
function explainUnwritten(
  read: Access,
  rejectedWrites: readonly Access[] = [],
  writesToAnyKey: readonly Access[] = [],
): RegisterAnomaly {
  // A write that started after the read had ended explains nothing.
  const hadBegun = ({ operation }: Access) => operation.call <= endOf(read);
  const rejected = rejectedWrites.find(hadBegun);
  const writes = writesToAnyKey.filter(hadBegun);
  const own = writes.find(({ key }) => key === read.key);
  if (own === undefined && rejected === undefined && writes.length === 1) {
    return {
      type: "misdirected read",
      text: `${formatRead(read)}, a value that was written only to the key ${writes[0]!.key}`,
      operations: [writes[0]!.operation, read.operation],
    };
  }
  if (own !== undefined) {
    return {
      type: "dirty read",
      text: `${formatRead(read)}, before ${own.label} could have taken effect`,
      operations: [own.operation, read.operation],
    };
  }
  return rejected === undefined
    ? {
      type: "value never written",
      text: `${formatRead(read)}, a value that no client had written to it`,
      operations: [read.operation],
    }
    : {
      type: "dirty read",
      text:
        `${rejected.label} was reported as not applied${
          formatPlace(rejected.operation, "by")
        }, but ` +
        formatRead(read),
      operations: [rejected.operation, read.operation],
    };
}

/**
 * Explains an outdated value by a failed write of that value, such as a delete. The write must not
 * have completed before the newer value was seen, or almost any failure would explain a lost write.
 */
function explainByFailedWrite(
  read: Access,
  newer: Sighting,
  failed: readonly Access[] = [],
): RegisterAnomaly | undefined {
  const { calledMs = Infinity } = newer.access.operation;
  const write = failed.findLast(({ operation }) =>
    operation.output === undefined && operation.call <= endOf(read) &&
    (operation.call > newer.from || (operation.returnedMs ?? -Infinity) > calledMs)
  );
  return write && {
    type: read.value === null ? "failed delete took effect" : "failed write took effect",
    text: `${write.label} was reported as not applied${formatPlace(write.operation, "by")}, but ` +
      `${formatRead(read)}, although ${formatAccess(newer.access)}`,
    operations: [write.operation, newer.access.operation, read.operation],
  };
}

/** Explains a key with a TTL that was found absent, and then read again. */
function explainReappearance(
  write: Access,
  absent: Access,
  read: Access,
  reads: readonly Access[],
): RegisterAnomaly {
  const { calledMs, input } = write.operation;
  const { returnedMs, node, call } = absent.operation;
  const ageMs = (returnedMs ?? Infinity) - (calledMs ?? 0);
  // Before the deadline, a node that has never returned the key may not have received it yet.
  const isLagging = ageMs < Number((input as { ttl?: Json }).ttl) &&
    !reads.some(({ operation, value }) =>
      operation.node === node && operation.call < call && value !== null
    );
  return {
    type: isLagging ? "stale read" : "expired key reappeared",
    text: `${formatAccess(write)}; ${formatRead(absent)}, but later ${formatRead(read)}`,
    operations: [write.operation, absent.operation, read.operation],
  };
}

/** Maximum number of writes of one value for which its reads are classified. */
const SOURCES_MAX = 500;

/** @param everyWriteOf the writes to all keys, by value */
function classifyKey(
  all: readonly Access[],
  rejected: readonly Access[],
  everyWriteOf: ReadonlyMap<string, readonly Access[]>,
  final: FinalReads,
): RegisterAnomaly[] {
  const accesses = resolveRevisions(all);
  const byValue = groupBy(accesses, ({ value }) => identify(value));
  const writes = accesses.filter(({ kind }) => kind === "write");
  const reads = accesses.filter(({ kind }) => kind === "read");
  const writesOf = groupBy(writes, ({ value }) => identify(value));
  const rejectedOf = groupBy(rejected, ({ value }) => identify(value));
  const firstEnd = new Map<string, number>();
  const lastEnd = new Map<string, number>();
  for (const read of reads) {
    const value = identify(read.value);
    firstEnd.set(value, Math.min(firstEnd.get(value) ?? Infinity, endOf(read)));
    lastEnd.set(value, Math.max(lastEnd.get(value) ?? -Infinity, endOf(read)));
  }
  const sight = (access: Access): Sighting => (
    { access, value: identify(access.value), from: access.operation.call, to: endOf(access) }
  );
  const findWrite = indexSightings(writes.map(sight));
  /** Returns the position by which the value of `read` was written, or undefined if it was not. */
  const findWrittenBy = (read: Access): number | undefined => {
    const value = identify(read.value);
    const candidates = writesOf.get(value) ?? [];
    if (candidates.length > SOURCES_MAX) return Infinity;
    const sources = candidates.filter(({ operation }) =>
      operation !== read.operation && operation.call <= endOf(read)
    );
    if (sources.length === 0 && value !== ABSENT) return undefined;
    // The only write of a value has taken effect by the end of the first read of that value.
    const seenBy = candidates.length === 1 && value !== ABSENT ? firstEnd.get(value) : undefined;
    return Math.min(Math.max(...sources.map(endOf)), seenBy ?? Infinity);
  };
  const findNewer = (read: Access, find: typeof findWrite) => {
    const sighting = find(read.operation.call, identify(read.value));
    return sighting && sighting.from > (findWrittenBy(read) ?? Infinity) ? sighting : undefined;
  };
  // An anomalous read is no evidence against the reads that follow it.
  const findRead = indexSightings(
    reads.filter((read) => findWrittenBy(read) !== undefined && !findNewer(read, findWrite))
      .map(sight),
  );
  const writers = new Set(writes.map(({ operation }) => operation));
  const isOutdated = (read: Access) => findNewer(read, findWrite) !== undefined;
  const lastReads = provesLoss(reads, isOutdated, final, reads.some(({ isWhole }) => isWhole));
  const findings = [
    ...findDuplicates(byValue),
    ...findLostUpdates(all, writers),
    ...findRollbacks(all),
  ];
  for (const read of accesses) {
    if (read.kind === "write") continue;
    const { operation } = read;
    if (read.kind === "read" && findWrittenBy(read) === undefined) {
      const value = identify(read.value);
      findings.push(explainUnwritten(read, rejectedOf.get(value), everyWriteOf.get(value)));
    }
    if (read.kind === "condition" && findWrittenBy(read) === undefined) {
      findings.push({
        type: "ignored condition",
        text: `${read.label} that required ${read.key || "the value"} to be ` +
          `${formatValue(read.value)}, which it never was, succeeded${
            formatPlace(operation, "on")
          }`,
        operations: [operation],
      });
    }
    const newer = findNewer(read, findWrite) ?? findNewer(read, findRead);
    if (newer === undefined) continue;
    const applied = explainByFailedWrite(read, newer, rejectedOf.get(identify(read.value)));
    if (applied !== undefined) {
      findings.push(applied);
      continue;
    }
    const operations = [newer.access.operation, operation];
    if (read.kind === "condition") {
      const expected = read.value === null ? "to be absent" : `to be ${formatValue(read.value)}`;
      findings.push({
        // A key that vanished without a write, as by expiry, has no second writer.
        type: newer.access.kind !== "write" && newer.value === ABSENT
          ? "ignored condition"
          : writers.has(operation)
          ? "lost update"
          : "write skew",
        text:
          `${formatAccess(newer.access)}; ${read.label} that required ${read.key || "the value"} ` +
          `${expected} still succeeded${formatPlace(operation, "on")}`,
        operations,
      });
      continue;
    }
    const source = writesOf.get(identify(read.value))?.[0];
    const isExpiring = writes.some((one) => one.isDeferred && one.operation === source?.operation);
    if (isExpiring && newer.access.kind === "read" && newer.value === ABSENT) {
      findings.push(explainReappearance(source!, newer.access, read, reads));
      continue;
    }
    const isLost = lastReads !== undefined && newer.access.kind === "write" &&
      findNewer(lastReads.at(-1)!, findWrite)!.access === newer.access &&
      (lastEnd.get(newer.value) ?? -Infinity) < lastReads[0]!.operation.call;
    findings.push({
      type: isLost ? "lost write" : "stale read",
      text: `${formatAccess(newer.access)}; ${formatRead(read, "older")}` +
        (isLost && lastReads.length > 1 ? ", and the final reads miss it too" : ""),
      operations,
    });
  }
  return findings;
}

/** Classifies reads of strings that are built from space-terminated, unique elements. */
function classifyAppends(
  operations: readonly Operation[],
  failed: readonly Operation[],
  final: FinalReads,
): RegisterAnomaly[] {
  const inputOf = ({ input }: Operation) => input as { f: string; key: Json; value?: Json };
  const elementOf = (operation: Operation) => String(inputOf(operation).value).trim();
  const rejected = new Set(failed.map(elementOf));
  const keys = groupBy(operations, (operation) => String(inputOf(operation).key));
  return [...keys].flatMap(([key, own]) => {
    const appends = own.filter((one) => inputOf(one).f === "append");
    const sent = new Set(appends.map(elementOf));
    const isDelimited = appends.every((one) => /^\S+ $/.test(String(inputOf(one).value)));
    if (!isDelimited || sent.size < appends.length) return [];
    const reads = own.filter((one) => inputOf(one).f === "get" && isKnown(one))
      .map((operation) => ({ operation, seen: String(operation.output).match(/\S+/g) ?? [] }));
    const isLost = (append: Operation) =>
      provesLoss(
        reads,
        ({ operation, seen }) =>
          append.return! < operation.call && !(seen as string[]).includes(elementOf(append)),
        final,
        true,
      ) !== undefined;
    return reads.flatMap(({ operation, seen }): RegisterAnomaly[] => {
      const read = `get ${key}${formatPlace(operation, "on")}`;
      const present = new Set<string>();
      for (const element of seen) {
        const [type, detail] = present.has(element)
          ? [nameDuplicate(appends.find((one) => elementOf(one) === element)), " twice"] as const
          : sent.has(element)
          ? []
          : rejected.has(element)
          ? ["dirty read", ", whose append was rejected"] as const
          : ["value never written", ", which no client appended"] as const;
        const text = `${read} returned the element ${element}${detail}`;
        if (type !== undefined) return [{ type, text, operations: [operation] }];
        present.add(element);
      }
      const missed = appends.find((one) =>
        isKnown(one) && one.return! < operation.call && !present.has(elementOf(one))
      );
      return missed === undefined ? [] : [{
        type: isLost(missed) ? "lost write" : "stale read",
        text: `append ${elementOf(missed)} to ${key} was acknowledged` +
          `${formatPlace(missed, "by")}; ${read} did not return it`,
        operations: [missed, operation],
      }];
    });
  });
}

/**
 * Returns the anomalies of an illegal history, ordered by type and then by time. Returns none for a
 * history that is not register-like.
 *
 * An outdated read is a stale read, unless the final reads prove that the write is lost.
 *
 * @param failed operations that the system rejected, which identify dirty reads
 * @param finalFrom the position at which the final reads start, if the recorder knows it
 * @param witness the operation to cite, if several reveal the same anomaly
 */
export function findRegisterAnomalies(
  operations: readonly Operation[],
  failed: readonly Operation[] = [],
  finalFrom?: number,
  witness?: Operation,
): RegisterAnomaly[] {
  const final = findFinalReads(operations, failed, finalFrom);
  const appends = operations.some(({ input }) => (input as { f?: Json } | null)?.f === "append");
  // A rejected operation has no response, so list the writes that it requested.
  const originals = new Map(failed.map((one) => [{ ...one, return: undefined } as Operation, one]));
  // The branch that a transaction did not take was not applied either.
  const refused = operations.filter(({ output }) => {
    const { status, succeeded } = (output ?? {}) as { status?: Json; succeeded?: Json };
    return status === 412 || succeeded !== undefined;
  });
  for (const one of refused) originals.set({ ...one, return: undefined }, one);
  const rejected = groupBy(
    listAccesses([...originals.keys()], isSetHistory(operations))
      .map((access) => ({ ...access, operation: originals.get(access.operation)! })),
    ({ key }) => key,
  );
  const accesses = listAccesses(operations);
  const writesOf = groupBy(
    accesses.filter(({ kind }) => kind === "write"),
    ({ value }) => identify(value),
  );
  const findings = appends ? classifyAppends(operations, failed, final) : [
    ...isSetHistory(operations) ? findRepeatedElements(operations) : findFracturedReads(accesses),
    ...[...groupBy(accesses, ({ key }) => key)]
      .flatMap(([key, own]) => classifyKey(own, rejected.get(key) ?? [], writesOf, final)),
  ];
  const counted = new Set<string>();
  const rank = ({ type }: RegisterAnomaly) => REGISTER_ANOMALY_TYPES.indexOf(type);
  const place = ({ operations }: RegisterAnomaly) =>
    operations.at(-1) === witness ? -Infinity : operations.at(-1)!.call;
  return findings
    .sort((a, b) => rank(a) - rank(b) || place(a) - place(b))
    .filter(({ type, operations }) => {
      // Count each write once, however many operations reveal the anomaly.
      if (!/^(lost|failed) /.test(type)) return true;
      const { process, call } = operations.at(type === "lost update" ? -1 : 0)!;
      return counted.size < counted.add(`${type} ${process} ${call}`).size;
    });
}
