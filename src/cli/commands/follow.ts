// Implements `kv follow`: live migration to an empty cluster by an initial copy followed by change
// data capture.
//
// The watch cursor is checkpointed in a state file after each batch of changes. Applying a batch
// twice changes only revisions, so the command can resume after a crash.

import type { Command } from "commander";
import {
  type Change,
  connect,
  type Entry,
  type Key,
  type Kv,
  PontoonError,
} from "../../client/mod.ts";
import { latin1OfKey } from "../../client/encoding/key.ts";
import type { Context, Run } from "../context.ts";
import { errorMessage, EXIT, Exit, usage } from "../exit.ts";
import { keyText } from "../format.ts";
import { BulkWriter } from "../bulk_writer.ts";
import { copyParts } from "../collection_writer.ts";
import { Progress } from "../progress.ts";
import { readState, removeState, writeState } from "../resume_file.ts";

const EVERYTHING = { prefix: "" };
const PAGE_SIZE = 2000;
/** Polling interval while the source has no changes. */
const INTERVAL_MS = 500;
/** Maximum number of polls in which `--finish` waits for the source to become idle. */
const FINAL_POLLS_MAX = 10;
const KEYS_SHOWN_MAX = 5;
/** Lock held in the target. Two concurrent runs could overwrite newer values with older ones. */
const LOCK = "kv follow";

interface FollowOptions {
  readonly finish?: boolean;
  readonly state: string;
  readonly toTokenFile?: string;
}

/** The checkpoint. All changes before `cursor` have been applied to the target. */
interface FollowState {
  readonly from: string;
  readonly to: string;
  readonly cursor: string;
  /** Start time of the last applied poll, in ISO 8601 format. */
  readonly at: string;
}

export function addFollowCommand(program: Command, run: Run): void {
  program.command("follow").argument("<from>", "comma-separated nodes of the old cluster")
    .argument("<to>", "comma-separated nodes of the new, empty cluster")
    .summary("migrate a running cluster to a new one")
    .description(
      "Copies every key to a new cluster with any number of nodes and partitions, then replicates changes.",
    )
    .option("--finish", "cut over; stop writing to the old cluster first")
    .option("--state <file>", "checkpoint file", "follow.state")
    .option(
      "--to-token-file <file>",
      "file with the new cluster's bearer token [the old cluster's token]",
    )
    .addHelpText(
      "after",
      `
The command runs until Ctrl-C and resumes from its checkpoint when restarted. To cut over, stop
your writers, run the same command with --finish (about a second), and point your clients at the
new cluster. It reports any changes that may be missing. The new cluster assigns new revisions.
Locks, leases and idempotency records are not migrated.

  kv follow http://old1:7001 http://new1:7001
  kv follow http://old1:7001 http://new1:7001 --finish`,
    )
    .action(run(follow));
}

function addresses(text: string): string[] {
  return text.split(",").map((part) => part.trim()).filter((part) => part !== "");
}

async function follow(
  context: Context,
  [from, to]: string[],
  { finish = false, state: file, toTokenFile }: FollowOptions,
): Promise<void> {
  let state = readState<FollowState>(file);
  if (state !== undefined && (state.from !== from || state.to !== to)) {
    throw usage(
      `${file} belongs to a migration from ${state.from} to ${state.to}: choose another file with --state`,
    );
  }
  if (finish && state === undefined) {
    throw new Exit(EXIT.error, `Cannot finish: ${file} does not exist`);
  }
  const { timeoutMs, token } = context;
  const toToken = toTokenFile === undefined ? token : Deno.readTextFileSync(toTokenFile).trim();
  await using target = await connect(addresses(to), { timeoutMs, token: toToken });
  await using source = await connect(addresses(from), { timeoutMs, token }).catch((cause) => {
    throw finish ? unreachable(state!, cause) : cause;
  });
  if (state === undefined && await target.count() > 0) {
    throw new Exit(EXIT.conflict, "Cannot start: the new cluster is not empty");
  }
  const lease = await target.tryLock(LOCK);
  if (lease === undefined) {
    throw new Exit(EXIT.conflict, "Another kv follow is writing to the new cluster: stop it first");
  }
  try {
    const work = new Migration(context, source, target);
    const keep = (cursor: string, at: string) => writeState(file, state = { from, to, cursor, at });
    if (state === undefined) await work.fill(keep);
    if (!finish) return await work.follow(state!.cursor, keep);
    await work.finish(state!, keep);
  } finally {
    await lease.release().catch(() => {});
  }
  removeState(file);
  // Print this first: writers wait for it, and counting takes time proportional to the data.
  context.print(
    "The new cluster has every write that the old one acknowledged: writers can switch to it",
  );
  const [before, now] = await Promise.all([source.count(), target.count()]);
  const differs = "keys with a TTL and lock keys can differ. kv verify --cluster compares contents";
  context.note(
    `It holds ${now} keys${before === now ? "" : `, the old one ${before}: ${differs}`}`,
  );
}

function unreachable({ at }: FollowState, cause: unknown): Exit {
  return new Exit(
    EXIT.error,
    `Cannot reach the old cluster: ${errorMessage(cause)}\n` +
      `The new one has everything that was acknowledged before ${at}. Later writes are missing.`,
  );
}

type SaveCheckpoint = (cursor: string, at: string) => void;

class Migration {
  readonly #context: Context;
  readonly #source: Kv;
  readonly #target: Kv;

  constructor(context: Context, source: Kv, target: Kv) {
    this.#context = context;
    this.#source = source;
    this.#target = target;
  }

  /** Copies all keys, then checkpoints a watch cursor from the start of the copy. */
  async fill(keep: SaveCheckpoint): Promise<void> {
    const signal = this.#context.interrupted;
    const at = new Date().toISOString();
    const progress = new Progress(this.#context.io.err, "copied", await this.#source.count());
    const filler = new BulkWriter(this.#target, this.#context);
    const list = this.#source.list({}, { json: "text", pageSize: PAGE_SIZE, signal });
    let count = 0;
    for await (const entry of list) {
      if (entry.long) await copyParts(this.#source, this.#target, entry.key, this.#context);
      else put(filler, entry);
      count++;
      if (!filler.isFull) continue;
      await filler.flush();
      progress.update(count);
    }
    await filler.flush();
    progress.update(count);
    keep(list.watchCursor!, at);
    progress.finish();
  }

  /** Polls and applies changes until the user interrupts. */
  async follow(cursor: string, keep: SaveCheckpoint): Promise<void> {
    const signal = this.#context.interrupted;
    this.#context.note(
      "Following. Press Ctrl-C to stop; run the same command to resume, or add --finish to cut over",
    );
    let next = cursor;
    while (!signal.aborted) {
      try {
        const seen = await this.#poll(next, keep);
        next = seen.cursor;
        if (seen.changes.length === 0) await this.#context.pause(INTERVAL_MS);
      } catch (cause) {
        if (signal.aborted) return;
        if (!(cause instanceof PontoonError && cause.retryable)) throw explainError(cause);
        this.#context.note(`kv: ${errorMessage(cause)}; retrying`);
        await this.#context.pause(INTERVAL_MS);
      }
    }
  }

  /** Applies the remaining changes. Throws `Exit` unless a complete poll finds no more. */
  async finish(state: FollowState, keep: SaveCheckpoint): Promise<void> {
    let { cursor } = state;
    let changed: readonly Change[] = [];
    let complete = false;
    for (let looks = 0; looks < FINAL_POLLS_MAX; looks++) {
      const seen = await this.#poll(cursor, keep).catch((cause) => {
        throw cause instanceof PontoonError && cause.retryable
          ? unreachable(state, cause)
          : explainError(cause);
      });
      ({ cursor, changes: changed, complete } = seen);
      if (changed.length === 0 && complete) break;
    }
    if (!complete) {
      throw new Exit(
        EXIT.error,
        "Cannot finish: a partition of the old cluster has no leader, so its latest changes may be missing. Retry once it has one",
      );
    }
    if (changed.length > 0) {
      const keys = [...new Set(changed.map(({ key }) => keyText(key)))];
      throw new Exit(
        EXIT.conflict,
        `The old cluster is still receiving writes: ${keys.slice(0, KEYS_SHOWN_MAX).join(", ")}` +
          `${keys.length > KEYS_SHOWN_MAX ? " and others" : ""}. Stop its writers and try again`,
      );
    }
  }

  async #poll(after: string, keep: SaveCheckpoint) {
    const at = new Date().toISOString();
    const signal = this.#context.interrupted;
    const seen = await this.#source.changes(EVERYTHING, { after, json: "text", signal });
    await this.#apply(seen.changes);
    keep(seen.cursor, at);
    return seen;
  }

  /** Applies the last change of each key to the target. */
  async #apply(changes: readonly Change[]): Promise<void> {
    const last = new Map(changes.map((change) => [latin1OfKey(change.key), change]));
    const filler = new BulkWriter(this.#target, this.#context);
    const long: Key[] = [];
    for (const change of last.values()) {
      if (change.type !== "put") filler.add({ op: "delete", key: change.key }, 0);
      else if (change.long) long.push(change.key);
      else put(filler, change);
    }
    await filler.flush();
    for (const key of long) await copyParts(this.#source, this.#target, key, this.#context);
  }
}

/** Replaces a `history-gone` error with advice that is specific to a migration. */
function explainError(cause: unknown): unknown {
  return cause instanceof PontoonError && cause.code === "history-gone"
    ? new Exit(
      EXIT.error,
      "The old cluster no longer has the changes since the last poll: it changes faster than they are " +
        "copied, or kv follow was stopped for too long. Empty the new cluster, delete the state file and start again",
    )
    : cause;
}

/** Queues a put of the entry in the target cluster. */
function put(
  filler: BulkWriter,
  { key, value, contentType, ttlMs }: Omit<Entry, "revision">,
): void {
  const length = typeof value === "string" || value instanceof Uint8Array ? value.length : 0;
  filler.add({ op: "put", key, value, contentType, ttlMs }, length);
}
