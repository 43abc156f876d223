// Implements `kv verify`: validates a backup file, prints a summary, and optionally compares its
// content hash with a cluster's.

import { type Content, lastWholeRevision } from "../../backup/mod.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit } from "../exit.ts";
import { durationText, formatCount, tableLines } from "../format.ts";
import type { RestorePoint } from "./restore_point.ts";
import { BackupSource } from "./source.ts";
import type { TargetState } from "./restore_point.ts";
import { computeContent, openTargetState } from "./target_state.ts";

export interface VerifyOptions {
  readonly at: RestorePoint;
  readonly unfinished?: boolean;
  readonly cluster?: boolean;
}

export async function verify(
  context: Context,
  path: string,
  options: VerifyOptions,
): Promise<void> {
  const wanted = openTargetState(path, options.at, options.unfinished ?? false);
  const content = computeContent(wanted);
  print(context, wanted, content);
  if (!options.cluster) return;
  const source = new BackupSource(context);
  await source.map();
  const found = await source.content();
  if (JSON.stringify(found) === JSON.stringify(content)) {
    return context.note("kv: the cluster matches the backup");
  }
  const { lasting, expiring } = found;
  const where = found.lasting.hash === content.lasting.hash
    ? "only in keys with a TTL"
    : "in keys without a TTL";
  throw new Exit(
    EXIT.error,
    `The cluster differs from the backup ${where}: content ${lasting.hash}, ` +
      `${formatCount(lasting.count)} keys without a TTL, ${formatCount(expiring.count)} with one`,
  );
}

function print(context: Context, { path, state, moments }: TargetState, content: Content): void {
  const { header, trailer } = state;
  const rows = [...state.partitions.values()].sort((a, b) => a.begin.partition - b.begin.partition);
  if (context.form() === "json") {
    return context.printJson({
      file: path,
      clusterId: header.clusterId,
      finished: trailer !== undefined,
      content,
      partitions: rows.map(({ begin, records, end, changes, changesTo, gone }) => ({
        partition: begin.partition,
        applied: begin.applied,
        copiedMs: begin.wallMs,
        records,
        changes,
        changesTo: lastWholeRevision(changesTo),
        at: moments.get(begin.partition)?.upTo.revision,
        stateHash: end?.stateHash,
        content: end?.content,
        gone,
      })),
    });
  }
  const lines = tableLines(
    rows.map(({ begin, records, changes, changesTo, end }) => ({
      partition: begin.partition,
      index: begin.applied,
      keys: records,
      changes,
      upTo: lastWholeRevision(changesTo),
      stateHash: end?.stateHash ?? "",
    })),
    formatCount,
  );
  for (const line of lines) context.print(line);
  const firstMs = Math.max(...rows.map(({ begin }) => begin.wallMs));
  const lastMs = trailer?.finishedMs ?? Math.max(...rows.map((row) => row.changesWallMs));
  context.print(
    `cluster ${header.clusterId}, copied by ${new Date(firstMs).toISOString()}, changes for ` +
      `${durationText(Math.max(0, lastMs - firstMs))} more`,
  );
  const { lasting, expiring } = content;
  context.print(
    `content ${lasting.hash}: ${formatCount(lasting.count)} keys without a TTL, ` +
      `${formatCount(expiring.count)} with one`,
  );
}
