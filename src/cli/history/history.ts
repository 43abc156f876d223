// Implements `kv history`: lists the versions of keys that backups hold, prints one, or puts one
// back.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import { latin1OfBound, latin1OfKey } from "../../client/encoding/key.ts";
import type { Lists } from "../../store/collections/edits.ts";
import { itemsAfter } from "../../store/collections/layouts.ts";
import { isCollectionMarker, plainValue } from "../../store/value.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { formatKey } from "../format.ts";
import { rejectFlags } from "../repository/location.ts";
import { rebuildCollection } from "./large_collection.ts";
import { listVersions } from "./list_versions.ts";
import { type HistoryOptions, parseSinceMs } from "./options.ts";
import { checkCluster, type FoundVersion, revert } from "./revert.ts";
import { Scan } from "./scan.ts";
import { Selection } from "./selection.ts";
import { type Backup, explainNoBackup, openSource, type Source } from "./source.ts";
import type { Version } from "./version_queue.ts";
import { VersionReader } from "./version_reader.ts";

export async function history(
  context: Context,
  [name, key]: readonly (string | undefined)[],
  options: HistoryOptions,
): Promise<void> {
  const { prefix, revision, ifRevision } = options;
  if (name === undefined || key === undefined && prefix === undefined) {
    throw usage(explainNoBackup("Specify a backup, and then a key or --prefix"));
  }
  checkFlags(key, options);
  const selection = key === undefined
    ? new Selection(latin1OfBound(context.key(prefix!)), true)
    : new Selection(latin1OfKey(context.key(key)));
  const sinceMs = parseSinceMs(options.since);
  using source = await openSource(context, name, sinceMs, options);
  if (revision === undefined) {
    return await listVersions(context, { name, source, selection, sinceMs, options });
  }
  if (ifRevision !== undefined) await checkCluster(context, source.clusterId, options.from);
  const found = await findVersion(context, source, selection, revision);
  if (ifRevision === undefined) return printValue(context, found);
  await revert(context, found, { ifRevision, ttl: options.ttl, clusterId: source.clusterId });
}

function checkFlags(key: string | undefined, options: HistoryOptions): void {
  const { prefix, revision, revert, ifRevision, ttl } = options;
  if (key !== undefined) rejectFlags({ "--prefix": prefix }, "cannot be combined with a key");
  else rejectFlags({ "--revert": revert, "--revision": revision }, "takes one key, not --prefix");
  if (!revert) {
    const ttlFlags = ttl === false ? { "--no-ttl": true } : { "--ttl": ttl };
    return rejectFlags({ "--if-revision": ifRevision, ...ttlFlags }, "needs --revert");
  }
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
    const lists: Lists | undefined = await rebuildCollection(() => scan.read(backup), version);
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
  const reader = new VersionReader(selection, (version) => {
    if (!["put", "delete", "expire"].includes(version.type)) return;
    if (version.revision === revision) found = version;
    isPassed ||= version.revision >= revision;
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
  context.io.out.write(bytesFromLatin1(text));
}
