// Keeps the copy of one prefix current. One loop sends one request at a time: it loads the prefix,
// and then follows it with long polls. It retries every failure for ever, while the old copy
// serves.

import type { EdgeReport } from "../../base/edge_report.ts";
import type { PartitionId } from "../../base/ids.ts";
import { type Clock, DiskError, type Log } from "../../platform/ports.ts";
import type { EdgePlatform } from "../config.ts";
import type { HomeMap } from "../copy/contents.ts";
import { type Copies, describeCopies, formatPrefix } from "../copy/copies.ts";
import { type Copy, OUTAGE_AFTER_MS } from "../copy/copy.ts";
import { Draft } from "./draft.ts";
import type { UpstreamPool } from "./upstream_pool.ts";
import { Pacer } from "./pacer.ts";
import { PrefixReader } from "./prefix_reader.ts";
import { FollowError, OutrunError, REMEDIES, toFollowError } from "./problems.ts";
import type { Upstream } from "./upstream.ts";

/** Time for which the cluster holds a poll without changes. Gateways allow 30 s or more. */
const WAIT_MS = 20_000;
/** Interval at which a load polls between its pages, before the cluster's history expires. */
const LOAD_POLL_INTERVAL_MS = 1000;
/** The delay of a retry is a share of the time since the first failure, within bounds. */
const RETRY_SHARE = 1 / 4;
const RETRY_MS_MIN = 200;
const RETRY_MS_MAX = 5000;
/** The same bound for a failure that needs an operator. Each such attempt costs a TLS handshake. */
const LASTING_RETRY_MS_MAX = 30_000;
/** Backoff after work that did not fit, as a multiple of the time that the work took. */
const REST_FACTOR = 10;
/** Interval at which a lasting problem is logged again. */
const REMINDER_MS = 600_000;

/** The state of a follower whose draft does not fit in memory or on the disk. */
interface Overflow {
  error: FollowError;
  /** The memory that was available when the draft did not fit. */
  readonly roomBytes: number;
  /** The earliest times to store the draft again, and to load the prefix anew. */
  storeAtMs: number;
  readonly loadAtMs: number;
  /** Indexes after which the prefix has not changed. Empty once it has, and so may have shrunk. */
  unchangedAfter: ReadonlyMap<PartitionId, number>;
}

export interface PrefixSyncDeps {
  readonly copies: Copies;
  readonly upstream: Upstream;
  readonly platform: EdgePlatform;
  readonly stopping: AbortSignal;
  report(): EdgeReport;
}

export class PrefixSync {
  readonly #copy: Copy;
  readonly #deps: PrefixSyncDeps;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #reader: PrefixReader;
  readonly #pacer: Pacer;
  #draft: Draft | undefined;
  /** Time that the requests of the draft have taken. */
  #draftMs = 0;
  #polledMs = -Infinity;
  /** Whether the published contents cannot be followed any more. */
  #needsLoad = false;
  /** Whether the last request has fetched all changes, so that the next one may wait. */
  #isCurrent = false;
  #overflow: Overflow | undefined;
  #failingSinceMs: number | undefined;
  #loggedMs = -Infinity;

  constructor(copy: Copy, deps: PrefixSyncDeps) {
    const { platform: { clock, log }, upstream, report, stopping } = deps;
    this.#copy = copy;
    this.#deps = deps;
    this.#clock = clock;
    this.#log = log.with({ prefix: formatPrefix(copy.prefix) });
    const credentials = () => upstream.credentials;
    this.#reader = new PrefixReader(copy.prefix, { ages: copy.ages, credentials, report });
    this.#pacer = new Pacer(clock, stopping);
    copy.onDemand = () => this.#pacer.hurry();
  }

  /** Follows the prefix until the proxy stops. Never rejects. */
  async run(): Promise<void> {
    const { stopping } = this.#deps;
    while (!stopping.aborted) {
      try {
        if (this.#overflow !== undefined) await this.#checkRoom(this.#overflow);
        else await this.#step();
        this.#failingSinceMs = undefined;
      } catch (error) {
        if (!stopping.aborted) await this.#pacer.sleep(this.#noteFailure(toFollowError(error)));
      }
    }
  }

  /** Runs `request` on the current pool, and gives the pool up if it fails. */
  async #withHome<T>(request: (pool: UpstreamPool, home: HomeMap) => Promise<T>): Promise<T> {
    const { upstream } = this.#deps;
    const { pool, home } = await upstream.connect();
    try {
      if (home instanceof FollowError) throw home;
      return await request(pool, home);
    } catch (error) {
      upstream.drop(pool);
      throw error;
    }
  }

  /** Adds a page or a poll to the draft, and publishes the draft if that completes it. */
  async #step(): Promise<void> {
    if (this.#isCurrent) await this.#pacer.awaitTurn();
    const draft = await this.#withHome((pool, home) => this.#extend(this.#findDraft(home), pool));
    if (draft === undefined) return;
    this.#copy.pendingBytes = draft.contents.sizeBytes;
    const roomBytes = this.#deps.copies.measureRoomBytes(this.#copy);
    try {
      this.#checkSize(draft, roomBytes);
      if (draft.isComplete) await this.#publish(draft);
    } catch (error) {
      if (!(error instanceof FollowError)) throw error;
      const loadAtMs = this.#clock.monotonicMs() + REST_FACTOR * this.#draftMs;
      const unchangedAfter = draft.contents.applied;
      this.#overflow = { error, roomBytes, storeAtMs: 0, loadAtMs, unchangedAfter };
      if (error.problem === "memory-full") this.#dropDraft();
      throw error;
    }
  }

  /** Returns the draft, or starts one that follows the copy or loads it anew. */
  #findDraft(home: HomeMap): Draft {
    if (this.#draft?.contents.home.clusterId === home.clusterId) return this.#draft;
    const { contents } = this.#copy;
    const canFollow = !this.#needsLoad && contents?.home.clusterId === home.clusterId;
    this.#draftMs = 0;
    if (!canFollow) this.#isCurrent = false;
    return this.#draft = new Draft(home, canFollow ? contents : undefined);
  }

  /** Sends the draft's next request. Returns undefined if a reader has interrupted its wait. */
  async #extend(draft: Draft, pool: UpstreamPool): Promise<Draft | undefined> {
    const { contents: { home, applied }, scan } = draft;
    const startedMs = this.#clock.monotonicMs();
    // Only a response shows that a skipped partition is back, and a wait would delay it.
    const mayWait = this.#isCurrent && !this.#copy.hasStalledPartition;
    this.#isCurrent = false;
    const isPollDue = applied.size === 0 || draft.isBehind ||
      startedMs - this.#polledMs >= LOAD_POLL_INTERVAL_MS;
    if (scan !== undefined && !isPollDue) {
      draft.addPage(await this.#reader.readPage(pool, home, scan.cursor, this.#deps.stopping));
    } else {
      const poll = await this.#pacer.poll(
        mayWait ? WAIT_MS : 0,
        (wait) => this.#reader.poll(pool, home, { after: applied, ...wait }),
      );
      if (poll === undefined) return undefined;
      draft.addPoll(poll);
      this.#polledMs = this.#clock.monotonicMs();
    }
    if (draft.changes === undefined) this.#noteLoad();
    if (!mayWait) this.#draftMs += this.#clock.monotonicMs() - startedMs;
    return draft;
  }

  /** Throws `FollowError` if a draft has grown beyond `roomBytes`. */
  #checkSize({ contents: { sizeBytes } }: Draft, roomBytes: number): void {
    if (sizeBytes <= Math.max(roomBytes, this.#copy.contents?.sizeBytes ?? 0)) return;
    throw new FollowError(
      "memory-full",
      `the prefix exceeds the ${Math.max(0, roomBytes)} bytes that --memory-max leaves to it`,
    );
  }

  /** Publishes a draft. Rejects with `FollowError` if the disk does not take it. */
  async #publish({ contents, changes, skipped, isBehind }: Draft): Promise<void> {
    const copy = this.#copy;
    await copy.publish(contents, changes, skipped).catch((error) => {
      throw error instanceof DiskError ? new FollowError("disk-full", error.message) : error;
    });
    this.#dropDraft();
    this.#needsLoad = false;
    this.#isCurrent = !isBehind;
    const hadProblem = copy.problem !== undefined;
    if (copy.isFollowing) copy.problem = undefined;
    else {
      const reason = `the cluster cannot read partition ${skipped.join(", ")}`;
      this.#noteProblem(new FollowError("unreachable", reason));
    }
    if (changes === undefined) {
      this.#log.log("info", "copy loaded", { event: "edge.loaded", ...describeCopies([copy]) });
      this.#deps.copies.deleteRemoved();
    } else if (hadProblem && copy.isFollowing) {
      this.#log.log("info", "following the cluster again", {
        event: "edge.following",
        ...describeCopies([copy]),
      });
    }
  }

  #dropDraft(): void {
    this.#draft = undefined;
    this.#copy.pendingBytes = 0;
  }

  /** Ends an overflow if there is room again or the prefix may have shrunk. Otherwise rejects. */
  async #checkRoom(overflow: Overflow): Promise<void> {
    const startedMs = this.#clock.monotonicMs();
    if (this.#draft === undefined) {
      const hasMoreRoom = this.#deps.copies.measureRoomBytes(this.#copy) > overflow.roomBytes;
      if (hasMoreRoom && startedMs >= overflow.loadAtMs) return this.#overflow = undefined;
    } else if (startedMs >= overflow.storeAtMs) {
      try {
        await this.#publish(this.#draft);
        this.#isCurrent = false;
        return this.#overflow = undefined;
      } catch (error) {
        overflow.error = toFollowError(error);
        overflow.storeAtMs = startedMs + REST_FACTOR * (this.#clock.monotonicMs() - startedMs);
      }
    }
    // This poll also reports the overflow to the cluster.
    const request = { after: overflow.unchangedAfter, isPeek: true, signal: this.#deps.stopping };
    try {
      const poll = await this.#withHome((pool, home) => this.#reader.poll(pool, home, request));
      const isUnchanged = poll.changes.length === 0 && request.after.size > 0;
      overflow.unchangedAfter = new Map(isUnchanged ? [...request.after, ...poll.reached] : []);
    } catch (error) {
      if (error instanceof OutrunError) overflow.unchangedAfter = new Map();
      throw overflow.error;
    }
    if (overflow.unchangedAfter.size > 0 || startedMs < overflow.loadAtMs) throw overflow.error;
    this.#overflow = undefined;
    this.#needsLoad = true;
    this.#dropDraft();
  }

  #noteLoad(): void {
    const copy = this.#copy;
    copy.noteStall();
    // An overflow has ended only once the load fits.
    if (["loading", "memory-full", "disk-full"].includes(copy.problem ?? "")) return;
    copy.problem = "loading";
    this.#log.log("info", "loading the prefix", {
      event: "edge.loading",
      ...describeCopies([copy]),
    });
  }

  /** Records a problem, and logs it if it is new or has lasted. */
  #noteProblem({ problem, message: reason }: FollowError): void {
    const copy = this.#copy;
    const nowMs = this.#clock.monotonicMs();
    if (problem === copy.problem && nowMs - this.#loggedMs < REMINDER_MS) return;
    copy.problem = problem;
    this.#loggedMs = nowMs;
    const fields = { ...describeCopies([copy]), reason, remedy: REMEDIES[problem] };
    this.#log.log("warn", "cannot follow the cluster", { event: "edge.behind", ...fields });
  }

  /** Records and logs a failure. Returns the delay of the next attempt. */
  #noteFailure(error: FollowError): number {
    const { problem } = error;
    const copy = this.#copy;
    const nowMs = this.#clock.monotonicMs();
    const failingMs = nowMs - (this.#failingSinceMs ??= nowMs);
    this.#isCurrent = false;
    copy.noteStall();
    if (error instanceof OutrunError) {
      this.#needsLoad = true;
      this.#dropDraft();
    }
    // One failed request is no outage.
    const isBlip = problem === "unreachable" && failingMs < OUTAGE_AFTER_MS && copy.isFollowing;
    if (!isBlip) this.#noteProblem(error);
    const delayMsMax = problem === "unreachable" ? RETRY_MS_MAX : LASTING_RETRY_MS_MAX;
    const jitter = 0.5 + this.#deps.platform.random.float() / 2;
    return jitter * Math.min(delayMsMax, RETRY_MS_MIN + RETRY_SHARE * failingMs);
  }
}
