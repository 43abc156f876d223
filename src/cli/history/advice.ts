// Words the end of a listing: the commands that undo a key's last change or a mass change, or the
// reason why there is no such command.

import { isCollectionMarker, plainValue } from "../../store/value.ts";
import { formatTime } from "../backup/time_argument.ts";
import type { Context } from "../context.ts";
import { formatCount, formatCounted } from "../format.ts";
import {
  encodeKeyWords,
  type Flags,
  formatCommand,
  listConnectionFlags,
} from "../shell_command.ts";
import { hasEnded, type MassChange } from "./mass_changes.ts";
import { formatDeadline, type Request } from "./options.ts";
import { isParted, isSinglePage } from "./parted_writes.ts";
import { formatPasteableKey } from "./pasted_keys.ts";
import { findRefusal } from "./revert.ts";
import { isLive, type Version } from "./version_queue.ts";

/** What a pass over the backups has found out about them. */
export interface Coverage {
  /** Time up to which the changes have been read. */
  readonly knownMs: number | undefined;
  /** Whether a backup is still being written. */
  readonly isLive: boolean;
  readonly isDamaged: boolean;
}

function listSourceFlags(context: Context, { options }: Request): Flags {
  const connection = listConnectionFlags(context.options);
  return { ...connection, "--key-file": options.keyFile, "--from": options.from };
}

/** Returns whether two versions are known to have the same value, type and expiry. */
function hasSameContent(a: Version, b: Version): boolean {
  if (a.value === undefined || b.value === undefined) return false;
  if (isCollectionMarker(a.value) || isCollectionMarker(b.value)) return b.isCleanup === true;
  return a.contentType === b.contentType && a.expiresAtMs === b.expiresAtMs &&
    a.isLeased === b.isLeased && plainValue(a.value) === plainValue(b.value);
}

/** A change of a key, and the state that it has replaced. */
interface Change {
  /** The first version with the new content. */
  readonly version: Version;
  /** The last value before it. */
  previous: Version | undefined;
  /** Whether the key was absent just before it. */
  readonly wasAbsent: boolean;
}

/**
 * Follows the versions of one key, to find what it held before its last change. A version with the
 * same content is no change. Nor is an expiry, which only follows from the write that set the TTL.
 */
export class KeyAdvice {
  #current: Version | undefined;
  /** The change to the present content, or to the content that has expired. */
  #last: Change | undefined;
  /** The first step of the parted write that the last change is a step of, or else that change. */
  #whole: Change | undefined;

  add(version: Version): void {
    const { type, wallMs } = version;
    const current = this.#current;
    if (type === "gap") return;
    this.#current = version;
    if (current !== undefined && hasSameContent(current, version)) return;
    const hasExpired = (current?.expiresAtMs ?? Infinity) <= wallMs;
    if (type === "expire" || type === "absent" && (hasExpired || current?.type !== "put")) {
      // If the expiry ends the only known value, that value is all there is to put back.
      for (const change of current?.type === "put" ? [this.#last!, this.#whole!] : []) {
        if (change.wasAbsent || !change.previous) change.previous = current;
      }
      return;
    }
    this.#last = {
      version,
      previous: current?.type === "put" ? current : this.#last?.previous,
      wasAbsent: current !== undefined && current.type !== "put" && current.type !== "damaged",
    };
    if (version.parts === undefined || version.parts !== current?.parts) this.#whole = this.#last;
  }

  *listNotes(context: Context, request: Request): Generator<string> {
    const [current, last, whole] = [this.#current, this.#last, this.#whole];
    if (current === undefined || current.type === "damaged") return;
    const advise = (change: Change | undefined) => [
      ...adviseOnChange(context, request, current, change),
    ];
    const parts = last?.version.parts;
    if (!isParted(parts) || whole?.version.parts !== parts) return yield* advise(last);
    const steps = `revisions ${parts.firstRevision} to ${parts.lastRevision}`;
    const name = formatPasteableKey(parts.key);
    if (!parts.isInDoubt && !isSinglePage(parts)) {
      yield `${steps} wrote ${name} in parts, as an import does, so they are one change`;
      return yield* advise(whole);
    }
    const [ofLast, ofWhole] = [advise(last), advise(whole)];
    yield `the backup does not show whether ${steps} of ${name} are one import or separate ` +
      "commands" +
      (parts.lacksStart ? ". An import would have begun earlier, or in a gap" : "");
    yield* ofLast.filter((note) => !ofWhole.includes(note)).map((note) => `if separate: ${note}`);
    yield* ofWhole.map((note) => `if one import, or to undo them all: ${note}`);
  }
}

/** Yields the commands that take a key from its `current` version to the state before a change. */
function* adviseOnChange(
  context: Context,
  request: Request,
  current: Version,
  change: Change | undefined,
): Generator<string> {
  const { previous, wasAbsent, version } = change ?? {};
  const ifRevision = isLive(current) ? current.revision : 0;
  if (previous !== undefined && findRefusal(previous) === undefined) {
    const { revision, expiresAtMs } = previous;
    const expiresNow = current.expiresAtMs !== undefined || current.isLeased === true;
    const command = formatRevert(context, request, previous, ifRevision, expiresNow);
    yield isLive(previous)
      ? `to put back revision ${revision}, unless the key has changed again:\n  ${command}`
      : `the deadline of revision ${revision} has passed, so it would have expired at ` +
        `${formatTime(expiresAtMs!)} anyway. To write it again, add --revision ${revision} ` +
        `--revert --if-revision ${ifRevision}, and --ttl DURATION or --no-ttl`;
  }
  const isCreated = wasAbsent && !version?.isCopied && isLive(current);
  if (!isCreated || findRefusal(current) !== undefined) return;
  const command = formatDelete(context, current.key, ifRevision);
  yield `the last change created the key. To remove it, unless it has changed again:\n  ${command}`;
}

/** Returns the command that puts back a version. `expiresNow` tells if its key has an expiry. */
export function formatRevert(
  context: Context,
  request: Request,
  { key, revision, expiresAtMs }: Version,
  ifRevision: number,
  expiresNow: boolean,
): string {
  const { words, key64 } = encodeKeyWords([key]);
  const { from, since } = request.options;
  return formatCommand("history", [request.name, words[0]], {
    ...listSourceFlags(context, request),
    "--since": from === undefined && since !== undefined && formatTime(request.sinceMs),
    "--key64": key64,
    "--revision": revision,
    "--revert": true,
    "--if-revision": ifRevision,
    "--expires-at": expiresAtMs !== undefined && formatDeadline(expiresAtMs),
    "--no-ttl": expiresAtMs === undefined && expiresNow,
  });
}

export function formatDelete(context: Context, key: string, ifRevision: number): string {
  const { words, key64 } = encodeKeyWords([key]);
  return formatCommand("del", words, {
    ...listConnectionFlags(context.options),
    "--key64": key64,
    "--if-revision": ifRevision,
  });
}

export function describeCounts({ setCount, deletedCount }: MassChange): string {
  return `set ${formatCounted(setCount, "keys")} and deleted ${formatCount(deletedCount)}`;
}

/** Yields a warning if writes that were taken for another client's may belong to a mass change. */
export function* warnOfBystanders({ bystanderCount }: MassChange): Generator<string> {
  if (bystanderCount === 0) return;
  yield `the undo leaves out ${
    formatCount(bystanderCount)
  } single changes of that time, which may ` +
    "be another client's. The listing has their rows, and each key's history has its own undo";
}

/** Returns whether a running backup has yet to show the end of a mass change. */
export function isOngoing(change: MassChange, { isLive, knownMs }: Coverage): boolean {
  return isLive && !hasEnded(change, knownMs);
}

/** Returns why a mass change has no safe undo, if it has none. */
export function findDoubt(change: MassChange, coverage: Coverage): string | undefined {
  if (coverage.isDamaged) return "the backup is damaged, so it may lack later writes";
  if (change.hasGap) return "the backup has a gap at that time, so it may lack a part";
  if (change.isAmidTraffic) {
    return "similar writes went on around it, and the backup does not record whose they are. " +
      "If they were to other keys, list a longer --prefix";
  }
  if (change.repeatCount * 2 > change.setCount + change.deletedCount) {
    return "most of its keys changed several times, and any of those changes may be a repair";
  }
  if (!isOngoing(change, coverage)) return undefined;
  return "the backup has not recorded its end. Stop its writer, and list again in ten seconds";
}

/** Returns the advice to copy the keys as they were before a mass change or a gap. */
export function adviseCopy(
  context: Context,
  request: Request,
  { beforeMs, prefix }: Pick<MassChange, "beforeMs" | "prefix">,
): string {
  if (beforeMs === undefined) return "The backup has no restorable time before it";
  const copyPrefix = `before-${formatTime(beforeMs).replace(/[-:]|\.\d+/g, "")}/`;
  const { words, key64 } = encodeKeyWords([prefix, copyPrefix + prefix]);
  const command = formatCommand("restore", [request.name], {
    ...listSourceFlags(context, request),
    "--at": formatTime(beforeMs),
    "--unfinished": request.source.isUnfinished,
    "--expiry": "restore-point",
    "--key64": key64,
    "--prefix": words[0],
    "--to-prefix": words[1],
  });
  return `To copy the earlier values to ${copyPrefix}, which changes no other key:\n  ${command}`;
}

export function* adviseOnMassChange(
  context: Context,
  request: Request,
  change: MassChange,
  coverage: Coverage,
): Generator<string> {
  const { beganMs, endedMs, prefix } = change;
  const where = prefix === "" ? "" : ` under ${formatPasteableKey(prefix)}`;
  const isCutOff = !coverage.isLive && !hasEnded(change, coverage.knownMs);
  yield `a mass change from ${formatTime(beganMs)} to ${formatTime(endedMs)} ` +
    `${describeCounts(change)}${where}` +
    (isCutOff ? ". The backup ends there, so it may lack a later part" : "");
  const doubt = findDoubt(change, coverage);
  if (doubt !== undefined) {
    return yield `it has no safe undo: ${doubt}. ${adviseCopy(context, request, change)}`;
  }
  const { words, key64 } = encodeKeyWords([request.selection.text]);
  const format = (isDryRun: boolean) =>
    formatCommand("history", [request.name], {
      ...listSourceFlags(context, request),
      "--key64": key64,
      "--prefix": words[0],
      "--undo": formatTime(beganMs),
      "--dry-run": isDryRun,
    });
  yield* warnOfBystanders(change);
  const doubtCount = [...change.collections.values()].filter((isMember) => !isMember).length;
  if (doubtCount > 0) {
    yield `the undo leaves out ${formatCount(doubtCount)} large collections that another client ` +
      "may have written. The preview names them, and prints a command for each";
  }
  yield `to preview its undo:\n  ${format(true)}`;
  yield `to undo it, except in keys that have been written since:\n  ${format(false)}`;
}
