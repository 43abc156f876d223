// Implements `kv follow`: a live migration to an empty cluster. This module connects to both
// clusters and sequences the phases of `replicator.ts`: copy, verify, follow and cut over.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import { FOLLOW_FINAL_ROUNDS_MAX, FOLLOW_VERIFICATIONS_MAX } from "../../base/limits.ts";
import { OUTBOX_PREFIX } from "../../base/outbox_keys.ts";
import { type Kv, type Lease, PontoonError } from "../../client/mod.ts";
import { BackupSource, isTransient } from "../backup/source.ts";
import { Context } from "../context.ts";
import { errorMessage, EXIT, Exit } from "../exit.ts";
import { formatCount, inflect } from "../format.ts";
import { Progress } from "../progress.ts";
import { listQueues, setQueueClock } from "../transfer/queue_clocks.ts";
import { raiseRevisionsAbove } from "../transfer/revision_floor.ts";
import {
  type Checkpoint,
  describeRecoveryPoint,
  isCopyComplete,
  readCheckpoint,
  removeCheckpoint,
  writeCheckpoint,
} from "./checkpoint.ts";
import { isSameCollection } from "./compare.ts";
import { KEYS_SHOWN_MAX, listKeys } from "./key_list.ts";
import { LagDisplay } from "./lag_display.ts";
import { type Cluster, Replicator } from "./replicator.ts";
import { RuleCopier } from "./rule_copier.ts";
import { chooseStart, otherMigrationError } from "./start.ts";
import { TargetWriter } from "./target_writer.ts";

export interface FollowOptions {
  readonly finish?: boolean;
  readonly force?: boolean;
  readonly state: string;
  readonly toTokenFile?: string;
}

/** Interval between cuts of the source. Each cut pauses its writes for a few milliseconds. */
const INTERVAL_MS = 500;
const RETRY_MS_MAX = 5000;
/** Interval between comparisons of the queues' clocks, which take a few requests per queue. */
const QUEUE_CLOCKS_INTERVAL_MS = 30_000;
/** Time allowed after Ctrl-C for the writes in flight, so that the next run needs no repair. */
const STOP_GRACE_MS = 5000;
/** Time for which the source must be idle, so that a slow writer is noticed too. */
const IDLE_MS = 100;
/** Lock held in the target. Two concurrent runs could overwrite newer values with older ones. */
const LOCK = "kv follow";
const LOCK_TTL_MS = 10_000;

export async function follow(
  context: Context,
  from: string,
  to: string,
  { finish = false, force = false, state: file, toTokenFile }: FollowOptions,
): Promise<void> {
  const stored = readCheckpoint(file);
  if (finish && stored === undefined) {
    throw new Exit(EXIT.error, `Cannot finish: ${file} does not exist`);
  }
  if (finish && stored !== undefined && !isCopyComplete(stored)) {
    throw new Exit(EXIT.error, "Cannot finish: the first copy is incomplete. Run without --finish");
  }
  const { io, options } = context;
  await using sourceContext = new Context(io, { ...options, endpoints: from });
  const tokenFile = toTokenFile ?? options.tokenFile;
  await using targetContext = new Context(io, { ...options, endpoints: to, tokenFile });
  const [source, target] = await Promise.all([
    openCluster(sourceContext).catch(async (cause) => {
      if (stored === undefined || !isTransient(cause)) throw cause;
      if (stored.from !== from || stored.to !== to) throw otherMigrationError(file, stored);
      const left = await describeTarget(targetContext, stored);
      throw new Exit(EXIT.error, `Cannot reach the old cluster: ${errorMessage(cause)}\n${left}`);
    }),
    openCluster(targetContext),
  ]);
  for (const { api, context } of [source, target]) {
    api.waitsForToken = !finish && context.options.tokenFile !== undefined;
  }
  const state = await chooseStart(stored, { file, from, to, finish, source, target });
  {
    const deps = { source, target, state, file, force };
    await using migration = new Migration(context, deps, await targetContext.kv());
    if (!finish) return await migration.follow();
    await migration.finish();
  }
  removeCheckpoint(file);
  // Print this first: writers wait for it, and counting takes time proportional to the data.
  context.print(
    "The new cluster has every write that the old one acknowledged: writers can switch to it",
  );
  const count = await (await targetContext.kv()).count().catch(() => undefined);
  if (count !== undefined) {
    context.note(`It holds ${count} ${inflect(count, "keys")}, verified by checksums`);
  }
}

async function openCluster(context: Context): Promise<Cluster> {
  const api = new BackupSource(context);
  api.marksEvictions = true;
  return { context, api, map: await api.map() };
}

/** Describes what the target holds if the source is lost. It may have half of a transaction. */
async function describeTarget(target: Context, state: Checkpoint): Promise<string> {
  const outboxKeyCount = await target.kv().then((kv) => kv.count({ prefix: OUTBOX_PREFIX }))
    .catch(() => 0);
  if (outboxKeyCount === 0) return describeRecoveryPoint(state);
  return `${describeRecoveryPoint(state)}\nIts outboxes' cursors may not match its other keys. ` +
    "If the old one is lost, make each edge proxy pause instead of repeating entries: before " +
    "--succeeds, run kv del --prefix '{outbox/NAME}/cursor/' in the new one.";
}

function mayPass(error: unknown): boolean {
  if (!(error instanceof PontoonError)) return isTransient(error);
  return error.retryable || error.outcome === "unknown";
}

interface MigrationDeps {
  readonly source: Cluster;
  readonly target: Cluster;
  readonly state: Checkpoint;
  readonly file: string;
  readonly force: boolean;
}

class Migration implements AsyncDisposable {
  readonly #context: Context;
  readonly #deps: MigrationDeps;
  readonly #writer: TargetWriter;
  readonly #rules: RuleCopier;
  readonly #replicator: Replicator;
  readonly #display: LagDisplay;
  /** Controller that stops the loops and the reads of the source. */
  readonly #stopping = new AbortController();
  #graceTimer: ReturnType<typeof setTimeout> | undefined;
  #lease: Lease | undefined;
  #changes = 0;
  /** Number of consecutive verifications that have found a difference. */
  #mismatches = 0;

  constructor(context: Context, deps: MigrationDeps, kv: Kv) {
    const { source, target, state, file, force } = deps;
    this.#context = context;
    this.#deps = deps;
    const display = this.#display = new LagDisplay(context);
    const aborting = new AbortController();
    const { signal } = this.#stopping;
    signal.addEventListener("abort", () => {
      this.#graceTimer = setTimeout(() => aborting.abort(), STOP_GRACE_MS);
    });
    if (context.interrupted.aborted) this.#stopping.abort();
    context.interrupted.addEventListener("abort", () => this.#stopping.abort());
    source.api.signal = signal;
    target.api.signal = aborting.signal;
    const { timeoutMs } = context;
    const note = (line: string) => display.note(line);
    const writer = this.#writer = new TargetWriter({
      context: { interrupted: aborting.signal, timeoutMs, note },
      kv,
      api: target.api,
      state,
      force,
      save: () => writeCheckpoint(file, state),
    });
    const rules = this.#rules = new RuleCopier(source, target, state, note);
    const ensureLock = () => this.#ensureLock();
    this.#replicator = new Replicator({ source, target, writer, rules, state, ensureLock });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort();
    clearTimeout(this.#graceTimer);
    this.#display.clear();
    await this.#lease?.release().catch(() => {});
  }

  /** Takes the target's lock. It waits long enough for the lock of a killed run to expire. */
  async #ensureLock(): Promise<void> {
    if (this.#lease?.signal.aborted === false) return;
    const kv = await this.#deps.target.context.kv();
    const { signal } = this.#stopping;
    const options = { signal, ttlMs: LOCK_TTL_MS, timeoutMs: 1.2 * LOCK_TTL_MS };
    this.#lease = await kv.lock(LOCK, options).catch((error) => {
      if (error?.code !== "locked") throw error;
      throw new Exit(
        EXIT.conflict,
        "Another kv follow is writing to the new cluster: stop it first",
      );
    });
  }

  async #raiseRevisions(): Promise<void> {
    const { source, target } = this.#deps;
    const heads = await source.api.heads();
    await raiseRevisionsAbove(target.context, { revision: Math.max(...heads.values()) });
  }

  async #copyQueueClocks(): Promise<void> {
    const { source, target } = this.#deps;
    const kv = await target.context.kv();
    for await (const name of listQueues(kv, this.#stopping.signal)) {
      const aheadMs = await source.api.readQueueAheadMs(name);
      if (aheadMs === undefined) return;
      await setQueueClock(target.api, kv, name, aheadMs);
    }
  }

  /** Copies, verifies and follows until the user interrupts. */
  async follow(): Promise<void> {
    const { state } = this.#deps;
    // The floor is raised now, because a lost source allows no cutover.
    await this.#retry(() => this.#raiseRevisions());
    // Changes that a killed run had applied must be replayed before the target is compared.
    await this.#retry(() => this.#catchUp());
    const loops = [this.#followChanges(), this.#maintain()];
    const results = await Promise.allSettled(
      loops.map((loop) => loop.finally(() => this.#stopping.abort())),
    );
    for (const result of results) if (result.status === "rejected") throw result.reason;
    if (isCopyComplete(state)) {
      return this.#display.note(`Stopped. ${describeRecoveryPoint(state)}`);
    }
    throw new Exit(EXIT.error, "The first copy is incomplete; run the same command to continue");
  }

  /** Repeats `work` until it succeeds, fails permanently or the command stops. */
  async #retry(work: () => Promise<void>): Promise<void> {
    const { signal } = this.#stopping;
    for (
      let pauseMs = INTERVAL_MS;
      !signal.aborted;
      pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)
    ) {
      try {
        return await work();
      } catch (error) {
        if (signal.aborted) return;
        if (!mayPass(error) && !this.#awaitsToken(error)) throw error;
        this.#display.note(`kv: ${errorMessage(error)}; retrying`);
      }
      await this.#context.pause(pauseMs, signal);
      if (!signal.aborted) await this.#refreshMaps();
    }
  }

  /** Returns whether a node has rejected a token, and a token file may get a new token. */
  #awaitsToken(error: unknown): boolean {
    const { source, target } = this.#deps;
    const rejection = (error instanceof Exit ? error.cause : error) as
      | { status?: number }
      | undefined;
    return rejection?.status === 401 && (source.api.waitsForToken || target.api.waitsForToken);
  }

  /**
   * Learns of moved replicas, and reads the token files again. Throws `Exit` if another cluster has
   * taken over an address.
   */
  async #refreshMaps(): Promise<void> {
    await Promise.all([this.#deps.source, this.#deps.target].map(async ({ api, map, context }) => {
      const { clusterId } = await api.map().catch(() => map);
      if (clusterId === map.clusterId) return;
      throw new Exit(
        EXIT.conflict,
        `Cannot continue: ${context.endpoints} is now cluster ${clusterId}, not ${map.clusterId}`,
      );
    }));
  }

  #catchUp(): Promise<void> {
    return this.#replicator.catchUp(() => this.#changes++);
  }

  async #followChanges(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const dueMs = performance.now() + INTERVAL_MS;
      await this.#retry(() => this.#catchUp());
      await this.#context.pause(Math.max(0, dueMs - performance.now()), signal);
    }
  }

  /** Makes the first copy, and then verifies the target whenever it may differ. */
  async #maintain(): Promise<void> {
    const { signal } = this.#stopping;
    const { source, state } = this.#deps;
    if (!isCopyComplete(state)) {
      const progress = new Progress(this.#context.io.err, "copied", source.map.keys);
      let count = 0;
      await this.#retry(() => this.#replicator.copy((keys) => progress.update(count += keys)));
      if (signal.aborted) return;
      progress.finish();
    }
    for (let i = 0; i < FOLLOW_VERIFICATIONS_MAX && !this.#replicator.isVerified; i++) {
      await this.#retry(() => this.#verify());
    }
    // The loop of changes sets the recovery point in its next round.
    const verifiedMs = Date.now();
    while (!signal.aborted && this.#replicator.isVerified && !(state.completeMs! >= verifiedMs)) {
      await this.#context.pause(INTERVAL_MS / 10, signal);
    }
    if (signal.aborted) return;
    this.#display.note(
      "Following. Press Ctrl-C to stop; run the same command to resume, or add --finish to cut over",
    );
    const showLag = () =>
      this.#display.update(Date.now() - this.#replicator.caughtUpMs, this.#changes);
    const timer = setInterval(showLag, INTERVAL_MS);
    try {
      for (let clocksDueMs = 0; !signal.aborted;) {
        if (!this.#replicator.isVerified) await this.#retry(() => this.#verify());
        if (performance.now() >= clocksDueMs) {
          await this.#retry(() => this.#copyQueueClocks());
          clocksDueMs = performance.now() + QUEUE_CLOCKS_INTERVAL_MS;
        }
        await this.#context.pause(INTERVAL_MS, signal);
      }
    } finally {
      clearInterval(timer);
    }
  }

  /** Verifies and repairs once. Throws `Exit` if differences keep coming back. */
  async #verify(): Promise<void> {
    const cause = this.#writer.lastDamagedKey;
    this.#writer.lastDamagedKey = undefined;
    this.#display.note(
      `kv: comparing checksums${
        cause === undefined ? "" : `, because ${listKeys([cause])} may differ`
      }`,
    );
    const differences = await this.#replicator.verify();
    this.#mismatches = differences.length === 0 ? 0 : this.#mismatches + 1;
    if (differences.length === 0) return;
    const where = `${formatCount(differences.length)} hash slots, those of ${
      listKeys(differences)
    }`;
    if (this.#mismatches < FOLLOW_VERIFICATIONS_MAX) {
      return this.#display.note(`kv: repaired ${where}`);
    }
    throw new Exit(EXIT.error, `The new cluster still differs from the old one in ${where}`);
  }

  /**
   * Applies the remaining changes. Throws `Exit` unless the source is idle and equals the target.
   */
  async finish(): Promise<void> {
    try {
      await this.#finish();
    } catch (error) {
      if (this.#context.interrupted.aborted || !mayPass(error)) throw error;
      const left = await describeTarget(this.#deps.target.context, this.#deps.state);
      throw new Exit(
        EXIT.error,
        "Cannot finish: a node is unreachable or a partition has no leader, so its latest changes " +
          `may be missing: ${errorMessage(error)}\n${left}`,
      );
    }
  }

  async #finish(): Promise<void> {
    await this.#raiseRevisions();
    await this.#replicator.catchUp();
    let verifications = 0;
    let isChecked = false;
    for (let rounds = 1;; rounds++) {
      while (!this.#replicator.isVerified) {
        if (verifications++ === 2 * FOLLOW_VERIFICATIONS_MAX) throw this.#unrepairedError();
        await this.#verify();
      }
      await this.#context.pause(IDLE_MS);
      const changed = new Set<string>();
      await this.#replicator.catchUp((key) => {
        if (changed.size <= KEYS_SHOWN_MAX) changed.add(key);
      });
      if (changed.size > 0) isChecked = false;
      else if (this.#replicator.isVerified) {
        if (isChecked) return this.#rules.warnOfWiderRules();
        await this.#checkBeyondAudit();
        isChecked = true;
      }
      if (changed.size === 0 || rounds < FOLLOW_FINAL_ROUNDS_MAX) continue;
      throw new Exit(
        EXIT.conflict,
        `The old cluster is still receiving writes: ${
          listKeys([...changed])
        }. Stop its writers and try again`,
      );
    }
  }

  /** Handles what the audit cannot see: renewals of leases, edits and the queues' clocks. */
  async #checkBeyondAudit(): Promise<void> {
    const { signal } = this.#stopping;
    const source = await this.#deps.source.context.kv();
    const clients = { source, target: await this.#deps.target.context.kv(), signal };
    await this.#replicator.compareEdited((key) => isSameCollection(clients, bytesFromLatin1(key)));
    await this.#replicator.refreshLeased();
    await this.#copyQueueClocks();
  }

  #unrepairedError(): Exit {
    const key = this.#writer.lastDamagedKey;
    return new Exit(
      EXIT.error,
      `Cannot finish: the new cluster still differs from the old one${
        key === undefined ? "" : ` at ${listKeys([key])}`
      }. Stop all writers of both clusters and try again`,
    );
  }
}
