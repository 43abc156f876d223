// Reads the blocks of a backup file, or of a repository's generations, for `kv history`. Nothing is
// stored, and a damaged object does not hide the objects after it.

import { createHash } from "node:crypto";
import {
  type Block,
  BlockReader,
  BlockType,
  decodeHeader,
  decodeTrailer,
  encodeBlock,
} from "../../backup/mod.ts";
import { CodecError } from "../../base/codec.ts";
import { BACKUP_READ_SIZE_BYTES } from "../../base/limits.ts";
import { readBlocks } from "../backup/file.ts";
import type { Context } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { readSelection } from "../repository/listing.ts";
import { isRepository, NEEDS_REPOSITORY, rejectFlags } from "../repository/location.ts";
import { findLastRestorableMs } from "../repository/manifest.ts";
import { type Generation, ObjectError, Repository } from "../repository/repository.ts";
import { formatCommand } from "../shell_command.ts";
import { statFile } from "../transfer/replacement.ts";

/** Age of an open generation's last restorable time from which its writer counts as stopped. */
const STOPPED_MS = 30_000;

export interface SourceOptions {
  readonly from?: string;
  readonly keyFile?: string[];
}

/** Stands for the blocks that could not be read. */
export interface Damage {
  readonly problem: string;
}

/** A backup file, or a generation of a repository. */
export interface Backup {
  readonly sizeBytes: number;
  /** Last time that it covers, if that is known without its blocks. */
  readonly endMs: number | undefined;
  /** Whether its writer is still adding to it. */
  readonly isLive: boolean;
  /** Returns whether `kv restore --at` uses this backup for the time of one of its cuts. */
  restores(cutMs: number): boolean;
  read(): AsyncGenerator<Block | Damage, void>;
}

/** The backups of one cluster, oldest first. */
export interface Source extends Disposable {
  readonly clusterId: string;
  /** The backups that cover the requested period. There is at least one. */
  readonly recent: readonly Backup[];
  readonly older: readonly Backup[];
  /** Whether a generation of that period has been left out, because its manifest is damaged. */
  readonly hasUnreadable: boolean;
  /** Whether it is a file whose trailer has not been read, so that a restore needs `--unfinished`. */
  readonly isUnfinished?: boolean;
}

/** Returns the error for a missing backup, which explains how to start one. */
export function explainNoBackup(problem: string, name = "s3://BUCKET/PREFIX"): string {
  return `${problem}. kv history reads a continuous backup, which records changes from its ` +
    `start:\n  ${formatCommand("backup", [name], { "--continuous": true, "--keep": "14d" })}`;
}

/** Finds the backups that reach into the period from `sinceMs`. Throws `Exit`. */
export async function openSource(
  context: Context,
  name: string,
  sinceMs: number,
  options: SourceOptions,
): Promise<Source> {
  if (!name.includes("://") && statFile(name) === undefined) {
    throw new Exit(EXIT.error, explainNoBackup(`${name} does not exist`, name));
  }
  if (!isRepository(name)) return openFile(context, name, options);
  using stack = new DisposableStack();
  const repository = stack.use(new Repository(context, name, { keyFile: options.keyFile }));
  const { generations, unreadable } = await readSelection(context, repository, options.from);
  const usable = generations.filter(({ manifest }) => manifest.restorable.length > 0);
  if (usable.length === 0) {
    const problem = `${name} has no complete backup${options.from ? ` from ${options.from}` : ""}`;
    throw new Exit(EXIT.error, explainNoBackup(problem, name));
  }
  const reaches = ({ manifest }: Generation) => findLastRestorableMs(manifest) >= sinceMs;
  const clusterId = selectCluster(name, usable.some(reaches) ? usable.filter(reaches) : usable);
  const own = usable.filter(({ manifest }) => manifest.clusterId === clusterId);
  // The last generation that starts before the period has the state at the start of that period.
  const base = own.findLast(({ manifest }) => manifest.restorable[0].fromMs <= sinceMs);
  const isRecent = (generation: Generation) => generation === base || reaches(generation);
  const open = (generation: Generation) =>
    openGeneration(repository, generation, own.slice(own.indexOf(generation) + 1));
  const held = stack.move();
  return {
    clusterId,
    recent: own.filter(isRecent).map(open),
    older: own.filter((generation) => !isRecent(generation)).map(open),
    hasUnreadable: unreadable.some((id) =>
      id.clusterId === clusterId && id.generation > (base?.manifest.generation ?? "")
    ),
    [Symbol.dispose]: () => held.dispose(),
  };
}

function selectCluster(name: string, generations: readonly Generation[]): string {
  const clusterIds = [...new Set(generations.map(({ manifest }) => manifest.clusterId))];
  if (clusterIds.length === 1) return clusterIds[0];
  throw usage(
    `${name} has backups of several clusters: choose one of ${clusterIds.join(", ")} with --from`,
  );
}

function openGeneration(
  repository: Repository,
  generation: Generation,
  later: readonly Generation[],
): Backup {
  const { manifest } = generation;
  const endMs = findLastRestorableMs(manifest);
  const covers = ({ manifest }: Generation, wallMs: number) =>
    manifest.restorable.some(({ fromMs, toMs }) => fromMs <= wallMs && wallMs <= toMs);
  const overlapping = later.filter((other) => other.manifest.restorable[0].fromMs <= endMs);
  return {
    sizeBytes: manifest.sizeBytes,
    endMs,
    isLive: manifest.state === "open" && Date.now() - endMs < STOPPED_MS,
    // A restore chooses the newest generation that covers its time.
    restores: (cutMs) =>
      covers(generation, cutMs) && !overlapping.some((other) => covers(other, cutMs)),
    async *read() {
      let reader: BlockReader | undefined = new BlockReader();
      for await (const object of repository.tryReadObjects(generation)) {
        if (object instanceof ObjectError) {
          reader = undefined;
          yield { problem: object.message };
          continue;
        }
        // Objects end at block boundaries.
        reader ??= BlockReader.resumeAt(object);
        reader.push(object);
        for (let block; (block = reader.next()) !== undefined;) yield block;
      }
    },
  };
}

function openFile(context: Context, path: string, { from = "", keyFile }: SourceOptions): Source {
  rejectFlags({ "--key-file": keyFile }, NEEDS_REPOSITORY);
  const info = statFile(path);
  if (!info?.isFile) throw usage(`${path} is not a regular file`);
  const clusterId = readClusterId(path);
  if (!clusterId.startsWith(from)) throw usage(`${path} is a backup of cluster ${clusterId}`);
  const backup: Backup = {
    sizeBytes: info.size,
    endMs: undefined,
    isLive: false,
    restores: () => true,
    async *read() {
      for await (const block of readFile(context, path)) {
        if (!("problem" in block) && block.type === BlockType.Trailer) source.isUnfinished = false;
        yield block;
      }
    },
  };
  const source = {
    clusterId,
    recent: [backup],
    older: [],
    hasUnreadable: false,
    isUnfinished: true,
    [Symbol.dispose]() {},
  };
  return source;
}

function readClusterId(path: string): string {
  try {
    for (const { block } of readBlocks(path)) return decodeHeader(block.payload).clusterId;
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
  }
  throw new Exit(EXIT.error, explainNoBackup(`${path} is not a backup`));
}

/** Yields a file's blocks up to its first damage. A file that is being written has no trailer. */
async function* readFile(context: Context, path: string): AsyncGenerator<Block | Damage, void> {
  const digest = createHash("sha256");
  let pausedBytes = 0;
  try {
    for (const { block, endBytes } of readBlocks(path)) {
      if (block.type !== BlockType.Trailer) digest.update(encodeBlock(block));
      else if (decodeTrailer(block.payload).sha256 !== digest.copy().digest("hex")) {
        throw new CodecError("its SHA-256 differs from the one in its trailer");
      }
      yield block;
      if (endBytes - pausedBytes < BACKUP_READ_SIZE_BYTES) continue;
      // Ctrl-C is handled only in a new turn of the event loop.
      pausedBytes = endBytes;
      await context.pause(0);
    }
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    yield { problem: `${path}: ${error.message}` };
  }
}
