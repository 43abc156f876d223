// Selects the generation that holds a restore point, reassembles its backup file, and checks the
// other generations.

import { choosePrivateMode } from "../../platform/private_files.ts";
import { formatTime, parseRestorePoint, type RestorePoint } from "../backup/restore_point.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { outputTo } from "../io.ts";
import { mergeIntervals, readSelection } from "./listing.ts";
import { findLastRestorableMs, type Interval, isPostdated, type Manifest } from "./manifest.ts";
import { type Catalog, type Generation, ObjectError, Repository } from "./repository.ts";

export interface DownloadOptions {
  /** The restore point as the user typed it. */
  readonly at: string;
  readonly from?: string;
  readonly keyFile?: readonly string[];
  /** Whether to accept the objects that precede a damaged one. */
  readonly unfinished?: boolean;
}

export interface Download {
  readonly manifest: Manifest;
  /** Location of the generation. */
  readonly name: string;
  /** The restore point within the downloaded file. */
  readonly at: RestorePoint;
  /** Whether the file has all objects of the manifest. */
  readonly isWhole: boolean;
}

function findInterval({ restorable }: Manifest, wallMs: number): Interval | undefined {
  return restorable.findLast(({ fromMs, toMs }) => fromMs <= wallMs && wallMs <= toMs);
}

function explainGap(generations: readonly Generation[], wallMs: number): string {
  const spans = mergeIntervals(generations);
  const before = spans.filter(({ toMs }) => toMs < wallMs).sort((a, b) => a.toMs - b.toMs).at(-1);
  const after = spans.find(({ fromMs }) => fromMs > wallMs);
  if (before === undefined) return `the first restorable time is ${formatTime(after!.fromMs)}`;
  if (after === undefined) return `the last restorable time is ${formatTime(before.toMs)}`;
  return `it is in a gap. The nearest restorable times are ${formatTime(before.toMs)} and ${
    formatTime(after.fromMs)
  }`;
}

/** Returns the generation to restore. Throws `Exit` rather than choose another time or cluster. */
function select(url: string, catalog: Catalog, at: RestorePoint, from?: string): Generation {
  const usable = catalog.generations.filter(({ manifest }) => manifest.restorable.length > 0);
  if (usable.length === 0) {
    throw new Exit(EXIT.error, `${url} has no restorable backup${from ? ` from ${from}` : ""}`);
  }
  const candidates = at.kind === "time"
    ? usable.filter(({ manifest }) => findInterval(manifest, at.wallMs))
    : usable.sort((a, b) => findLastRestorableMs(a.manifest) - findLastRestorableMs(b.manifest));
  if (at.kind === "time" && candidates.length === 0) {
    const reason = explainGap(usable, at.wallMs);
    throw new Exit(EXIT.error, `Cannot restore to ${formatTime(at.wallMs)}: ${reason}`);
  }
  const clusterIds = new Set(candidates.map(({ manifest }) => manifest.clusterId));
  if (clusterIds.size > 1) {
    throw usage(
      `${url} has backups of several clusters: choose one of ${
        [...clusterIds].join(", ")
      } with --from`,
    );
  }
  const chosen = candidates.at(-1)!;
  const { generation } = chosen.manifest;
  if (
    at.kind !== "time" &&
    catalog.unreadable.some((unreadable) => unreadable.generation > generation)
  ) {
    throw new Exit(
      EXIT.error,
      `The newest generation cannot be read. To use an older one, pass --from ${generation}`,
    );
  }
  const plausible = candidates.findLast(({ manifest }) => !isPostdated(manifest, Date.now()));
  if (at.kind !== "time" && plausible !== undefined && plausible !== chosen) {
    throw new Exit(
      EXIT.error,
      `Cannot tell the newest generation, because ${generation} ends in the future. If its clock ` +
        `was wrong, pass --from ${plausible.manifest.generation}`,
    );
  }
  return chosen;
}

/**
 * Reads and checks the objects of all generations but the newest, and names each problem. Returns
 * their number, and the generation that is left to check or the reason why none is the newest.
 */
export async function checkOlder(
  context: Context,
  url: string,
  options: DownloadOptions,
): Promise<{ readonly failedCount: number; readonly newest: Generation | Exit }> {
  using repository = new Repository(context, url, { keyFile: options.keyFile });
  const { generations, unreadable } = await readSelection(context, repository, options.from);
  const usable = generations.filter(({ manifest }) => manifest.restorable.length > 0);
  const latest = usable.filter(({ manifest }) =>
    manifest.clusterId === usable.at(-1)!.manifest.clusterId
  );
  let newest: Generation | Exit;
  try {
    newest = select(
      repository.url,
      { generations: latest, unreadable },
      { kind: "end" },
      options.from,
    );
  } catch (error) {
    if (!(error instanceof Exit)) throw error;
    newest = error;
  }
  let failedCount = unreadable.length;
  for (const generation of usable.filter((other) => other !== newest)) {
    try {
      for await (const _ of repository.readObjects(generation));
      context.note(`kv: ${repository.describe(generation.manifest)} is intact`);
    } catch (error) {
      if (!(error instanceof Exit) || error.code === EXIT.unavailable) throw error;
      if (await repository.hasExpired(generation.manifest)) continue;
      context.note(`kv: ${error.message}`);
      failedCount++;
    }
  }
  return { failedCount, newest };
}

/** Writes the verified backup file of a generation to `path`. Throws `Exit`. */
export async function download(
  context: Context,
  url: string,
  path: string,
  options: DownloadOptions,
): Promise<Download> {
  let at = parseRestorePoint(options.at);
  using repository = new Repository(context, url, { keyFile: options.keyFile });
  const catalog = await readSelection(context, repository, options.from);
  const generation = select(repository.url, catalog, at, options.from);
  const { manifest } = generation;
  const name = repository.describe(manifest);
  context.note(`kv: reading ${name}`);
  using file = Deno.openSync(path, { write: true, create: true, mode: choosePrivateMode(path) });
  const output = outputTo(file);
  let isWhole = true;
  try {
    for await (const bytes of repository.readObjects(generation)) output.write(bytes);
  } catch (error) {
    if (!(error instanceof ObjectError)) throw error;
    if (await repository.hasExpired(manifest)) {
      throw new Exit(EXIT.error, `${name} expired while it was read`);
    }
    if (!options.unfinished) {
      throw new ObjectError(
        `${error.message}\nUse the objects before it with --unfinished, or another generation with --from`,
      );
    }
    context.note(`kv: ${error.message}; using the objects before it`);
    isWhole = false;
  }
  if (at.kind === "time") {
    at = { kind: "time", wallMs: Math.min(at.wallMs, findInterval(manifest, at.wallMs)!.cutMs) };
  } else if (at.kind === "end" && isWhole) {
    at = { kind: "time", wallMs: manifest.restorable.at(-1)!.cutMs };
  }
  return { manifest, name, at, isWhole };
}
