// Implements `kv backups prune`: applies a retention to each cluster of a repository.

import type { Context } from "../context.ts";
import { usage } from "../exit.ts";
import { formatCounted, sizeText } from "../format.ts";
import { describeGeneration, openRepository } from "./listing.ts";
import { isSelected } from "./manifest.ts";
import type { Generation } from "./repository.ts";
import { findDoubt, findExpired, type RetentionOptions } from "./retention.ts";

export interface PruneOptions extends Required<RetentionOptions> {
  readonly from?: string;
  readonly dryRun?: boolean;
}

export async function prune(context: Context, url: string, options: PruneOptions): Promise<void> {
  const { keep, from, dryRun = false } = options;
  if (from === "") throw usage("--from is empty: leave it out to prune every cluster");
  const doubt = findDoubt(options);
  if (doubt !== undefined && !dryRun) throw usage(doubt);
  using repository = openRepository(context, url);
  const verb = dryRun ? "would delete" : "deleted";
  const deleted: Generation[] = [];
  for (const generation of await findExpired(repository, keep.durationMs)) {
    const { manifest } = generation;
    if (!isSelected(manifest, from) || !dryRun && !await repository.delete(generation)) continue;
    deleted.push(generation);
    if (context.form() !== "json") context.print(`${verb} ${repository.describe(manifest)}`);
  }
  const sizeBytes = deleted.reduce((sum, { manifest }) => sum + manifest.sizeBytes, 0);
  context.printResult(
    { repository: repository.url, dryRun, deleted: deleted.map(describeGeneration) },
    `${verb} ${formatCounted(deleted.length, "generations")}, ${sizeText(sizeBytes)}`,
  );
}
