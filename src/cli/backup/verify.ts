// Implements `kv verify`: validates a backup, prints a summary, and optionally compares its
// content hash with a cluster's.

import { type Content, lastWholeRevision } from "../../backup/mod.ts";
import { describeCacheRule } from "../cache_rules.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { formatCount, formatCounted, tableLines } from "../format.ts";
import { checkOlder, type Download, type DownloadOptions } from "../repository/download.ts";
import { isRepository } from "../repository/location.ts";
import { formatIntervals, formatRestorable, formatTime } from "./restore_point.ts";
import { noteOverdue, requireUndamaged } from "./damage.ts";
import { pinRestorePoint, withBackup } from "./input.ts";
import { RestoredKeys } from "./restored_keys.ts";
import { BackupSource } from "./source.ts";
import type { TargetState } from "./target_state.ts";

export interface VerifyOptions extends DownloadOptions {
  readonly cluster?: boolean;
}

export async function verify(
  context: Context,
  name: string,
  options: VerifyOptions,
): Promise<void> {
  const at = pinRestorePoint(context, options.at);
  const check = (from: string | undefined) =>
    withBackup(context, name, { ...options, at, from }, (targetState, origin) => {
      return verifyFile(context, targetState, options, origin);
    });
  if (!isRepository(name) || options.at !== "end") return await check(options.from);
  const { failedCount, newest } = await checkOlder(context, name, options);
  if (newest instanceof Exit) throw newest;
  await check(newest.manifest.generation);
  if (failedCount === 0) return;
  throw new Exit(
    EXIT.error,
    `The newest generation is intact, but ${
      formatCount(failedCount)
    } of the others failed the check`,
  );
}

async function verifyFile(
  context: Context,
  targetState: TargetState,
  options: VerifyOptions,
  origin: Download | undefined,
): Promise<void> {
  const { path } = targetState;
  const keys = new RestoredKeys(targetState);
  const content = keys.computeContent();
  noteOverdue(context, keys);
  print(context, targetState, content, origin);
  requireUndamaged(context, targetState.state);
  const gaps = targetState.state.gaps().map(({ begin }) => begin.partition);
  if (gaps.length > 0 && targetState.at.kind === "end" && !options.unfinished) {
    throw new Exit(
      EXIT.error,
      `${path} lacks the last changes of partition ${gaps.join(", ")}. It can be restored, but ` +
        `it covers ${formatRestorable(targetState.whole)}`,
    );
  }
  if (!options.cluster) return;
  const source = new BackupSource(context);
  await source.map();
  const startMs = Date.now();
  const found = await source.content();
  const isFound = (wanted: Content) => JSON.stringify(found) === JSON.stringify(wanted);
  if (isFound(content)) return context.note("kv: the cluster matches the backup");
  // A restore leaves out the keys that have expired since.
  const unexpired = new RestoredKeys(targetState, undefined, { mode: "wall-clock", startMs });
  const hasSameTypes = found.lasting.hash === content.lasting.hash;
  if (hasSameTypes && isFound(unexpired.computeContent())) {
    return context.note("kv: the cluster matches the backup, apart from keys that have expired");
  }
  keys.hasValidTypes = unexpired.hasValidTypes = true;
  const retyped = unexpired.computeContent();
  const match = "kv: the cluster matches the backup, apart from the types of invalid JSON";
  if (isFound(keys.computeContent())) return context.note(match);
  if (isFound(retyped)) return context.note(`${match} and keys that have expired`);
  const hasLastingKeys = hasSameTypes || found.lasting.hash === retyped.lasting.hash;
  const where = hasLastingKeys ? "only in keys with a TTL" : "in keys without a TTL";
  throw new Exit(
    EXIT.error,
    `The cluster differs from the backup ${where}: ${formatContent(found, ",")}`,
  );
}

function print(
  context: Context,
  targetState: TargetState,
  content: Content,
  origin: Download | undefined,
): void {
  const { path, whole, state, restorePoints, cutMs, caches } = targetState;
  const { header, trailer } = whole;
  const restorable = origin?.isWhole
    ? origin.manifest.restorable.map(({ fromMs, toMs }) => ({ fromMs, toMs }))
    : whole.restorable();
  const rows = [...state.partitions.values()].sort((a, b) => a.begin.partition - b.begin.partition);
  if (context.form() === "json") {
    return context.printJson({
      file: origin?.name ?? path,
      clusterId: header.clusterId,
      finished: trailer !== undefined,
      restorable,
      cutMs,
      content,
      ...caches.length > 0 && { caches },
      partitions: rows.map(({ begin, records, end, changes, changesTo, gone }) => ({
        partition: begin.partition,
        applied: begin.applied,
        copiedMs: begin.wallMs,
        records,
        changes,
        changesTo: lastWholeRevision(changesTo),
        at: restorePoints.get(begin.partition)?.revision,
        content: end?.content,
        gone,
      })),
    });
  }
  const lines = tableLines(
    rows.map(({ begin, records, changes, changesTo }) => ({
      partition: begin.partition,
      index: begin.applied,
      keys: records,
      changes,
      upTo: lastWholeRevision(changesTo),
    })),
    formatCount,
  );
  for (const line of lines) context.print(line);
  const cut = cutMs === undefined ? "" : `, at the cut of ${formatTime(cutMs)}`;
  context.print(`cluster ${header.clusterId}${cut}`);
  context.print(`restorable: ${formatIntervals(restorable)}`);
  context.print(formatContent(content, ":"));
  for (const rule of caches) context.print(`cache rule ${describeCacheRule(rule)}`);
}

function formatContent({ lasting, expiring }: Content, separator: string): string {
  const [without, withTtl] = [formatCounted(lasting.count, "keys"), formatCount(expiring.count)];
  return `content ${lasting.hash}${separator} ${without} without a TTL, ${withTtl} with one`;
}
