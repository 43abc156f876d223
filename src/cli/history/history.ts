// Implements `kv history`: lists the versions of keys that backups hold, prints one, puts one back,
// or undoes a mass change.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import { latin1OfBound, latin1OfKey } from "../../client/encoding/key.ts";
import { itemsAfter } from "../../store/collections/layouts.ts";
import { isCollectionMarker, plainValue } from "../../store/value.ts";
import { noteTime } from "../backup/time_argument.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { decodeLatin1, formatKey, printableLines } from "../format.ts";
import { rejectFlags } from "../repository/location.ts";
import { rebuildCollections } from "./large_collection.ts";
import { listVersions } from "./list_versions.ts";
import { LOOKBACK_MS } from "./mass_changes.ts";
import { undoMassChange } from "./mass_undo.ts";
import { type HistoryOptions, parseDeadlineMs, parseSinceMs, parseTimeOption } from "./options.ts";
import { resolvePastedKey } from "./pasted_keys.ts";
import { checkCluster, type FoundVersion, revert } from "./revert.ts";
import { Scan } from "./scan.ts";
import { Selection } from "./selection.ts";
import { type Backup, explainNoBackup, openSource, type Source } from "./source.ts";
import { hasRevision, type Version } from "./version_queue.ts";
import { VersionReader } from "./version_reader.ts";

export async function history(
  context: Context,
  [name, key]: readonly (string | undefined)[],
  options: HistoryOptions,
): Promise<void> {
  const { prefix, since, revision, ifRevision, ttl, expiresAt, undo } = options;
  if (name === undefined || key === undefined && prefix === undefined) {
    throw usage(explainNoBackup("Specify a backup, and then a key or --prefix"));
  }
  checkFlags(key, options);
  const typed = key === undefined
    ? new Selection(latin1OfBound(context.key(prefix!)), true)
    : new Selection(latin1OfKey(context.key(key)));
  const expiresAtMs = expiresAt === undefined ? undefined : parseDeadlineMs(expiresAt);
  const undoMs = undo === undefined ? undefined : parseTimeOption("--undo", undo);
  const sinceMs = undoMs === undefined ? parseSinceMs(since) : undoMs - LOOKBACK_MS;
  if (since !== undefined) noteTime(context, "--since", since, sinceMs);
  using source = await openSource(context, name, sinceMs, options);
  const selection = await resolvePastedKey(context, source, typed);
  const request = { name, source, selection, sinceMs, options };
  if (undoMs !== undefined) return await undoMassChange(context, request, undoMs);
  if (revision === undefined) return await listVersions(context, request);
  const { clusterId } = source;
  if (ifRevision !== undefined) await checkCluster(context, clusterId, options.from);
  const found = await findVersion(context, source, selection, revision);
  if (ifRevision === undefined) return printValue(context, found);
  await revert(context, found, { ifRevision, ttl, expiresAtMs, clusterId });
}

function checkFlags(key: string | undefined, options: HistoryOptions): void {
  const { prefix, since, revision, revert, ifRevision, ttl, expiresAt, undo, dryRun } = options;
  if (key !== undefined) {
    rejectFlags({ "--prefix": prefix, "--undo": undo }, "cannot be combined with a key");
  } else {
    rejectFlags(
      { "--revert": revert, "--revision": revision },
      "takes one key, not --prefix. Without it, kv history prints the undo of a mass change",
    );
  }
  if (undo === undefined) rejectFlags({ "--dry-run": dryRun }, "needs --undo");
  else rejectFlags({ "--since": since }, "cannot be combined with --undo");
  const ttlFlags = ttl === false ? { "--no-ttl": true } : { "--ttl": ttl };
  if (!revert) {
    const flags = { "--if-revision": ifRevision, ...ttlFlags, "--expires-at": expiresAt };
    return rejectFlags(flags, "needs --revert");
  }
  if (expiresAt !== undefined) rejectFlags(ttlFlags, "cannot be combined with --expires-at");
  if (revision !== undefined && ifRevision !== undefined) return;
  throw usage(
    "--revert needs --revision and --if-revision. Without these three options, kv history prints " +
      "the whole command",
  );
}

/** Searches all of the cluster's backups for a version, starting with the newest. */
async function findVersion(
  context: Context,
  { recent, older, hasUnreadable }: Source,
  selection: Selection,
  revision: number,
): Promise<FoundVersion> {
  using scan = new Scan(context, recent);
  let lacksItems = false;
  for (const backup of [...older, ...recent].reverse()) {
    const version = await search(scan, backup, selection, revision);
    if (version === undefined) continue;
    if (!isCollectionMarker(version.value)) return { version };
    const lists = (await rebuildCollections(scan, [backup], [version])).get(version);
    if (lists !== undefined) return { version, lists };
    lacksItems = true;
  }
  const what = `revision ${revision} of ${formatKey(selection.text)}`;
  if (lacksItems) throw new Exit(EXIT.error, `The backups lack some items of ${what}`);
  if (scan.problems.size > 0 || hasUnreadable) {
    throw new Exit(EXIT.error, `The readable parts of the backups have no ${what}`);
  }
  throw new Exit(EXIT.notFound, `The backups have no ${what}`);
}

async function search(
  scan: Scan,
  backup: Backup,
  selection: Selection,
  revision: number,
): Promise<Version | undefined> {
  let found: Version | undefined;
  let isPassed = false;
  const reader = new VersionReader(selection, {
    add(version) {
      if (!hasRevision(version)) return;
      if (version.revision === revision) found = version;
      isPassed ||= version.revision >= revision;
    },
  });
  for await (const block of scan.read(backup)) {
    if ("problem" in block) reader.skipDamage();
    else reader.take(block, () => true);
    if (isPassed) return found;
  }
  reader.finish();
  return found;
}

function printValue(context: Context, { version, lists }: FoundVersion): void {
  const { key, revision, value, contentType = "" } = version;
  if (value === undefined) {
    throw new Exit(EXIT.notFound, `Revision ${revision} removed ${formatKey(key)}`);
  }
  const text = isCollectionMarker(value)
    ? itemsAfter(contentType, lists!, undefined, { itemsMax: Infinity, sizeBytesMax: Infinity })
      ?.document
    : plainValue(value);
  if (text === undefined) throw new Exit(EXIT.error, `Cannot print ${contentType}: upgrade kv`);
  const { out } = context.io;
  if (!out.isTerminal || context.options.output === "raw") return out.write(bytesFromLatin1(text));
  const shown = decodeLatin1(text);
  if (typeof shown !== "string" || shown.includes("\0")) {
    throw new Exit(
      EXIT.error,
      `Revision ${revision} of ${formatKey(key)} holds ${text.length} bytes of binary data: use ` +
        "-o raw to print them, or redirect to a file",
    );
  }
  out.write(printableLines(shown.endsWith("\n") ? shown : `${shown}\n`));
}
