// Keeps the copy of one prefix current. One loop sends one request at a time: it loads the prefix,
// and then follows it with long polls. It retries every failure for ever, while the old copy
// serves. `sync_state.ts` has its phases.

import type { EdgeReport } from "../../base/edge_report.ts";
import { type Clock, DiskError } from "../../platform/ports.ts";
import type { EdgePlatform } from "../config.ts";
import type { HomeMap } from "../copy/contents.ts";
import type { Copies } from "../copy/copies.ts";
import { type Copy, OUTAGE_AFTER_MS } from "../copy/copy.ts";
import { Draft } from "./draft.ts";
import { LagDetector } from "./lag_detector.ts";
import { Overflow } from "./overflow.ts";
import { Pacer } from "./pacer.ts";
import { PrefixReader } from "./prefix_reader.ts";
import { FollowError, OutrunError, toFollowError } from "./problems.ts";
import { type SyncEvent, type SyncState, transition } from "./sync_state.ts";
import { BEHIND_AFTER_MS, SyncStatus } from "./sync_status.ts";
import type { Upstream } from "./upstream.ts";
import type { UpstreamPool } from "./upstream_pool.ts";

/**
 * Time for which the cluster holds a poll without changes. Behind a gateway that allows less, such
 * as Envoy with its default of 15 s, each idle poll fails and is repeated on a new connection.
 */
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
/** Bound up to which that backoff doubles with each load that does not fit. */
const DOUBLED_REST_MS_MAX = 3_600_000;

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
  readonly #reader: PrefixReader;
  readonly #pacer: Pacer;
  readonly #status: SyncStatus;
  readonly #lag: LagDetector;
  /** Only `#dispatch` assigns the state. */
  #state: SyncState = { phase: "catching-up" };
  #polledMs = -Infinity;
  /** Time since which requests fail, or the draft does not fit. */
  #failingSinceMs: number | undefined;
  /** Backoff after the last draft that did not fit in memory, until a draft is published. */
  #overflowRestMs = 0;

  constructor(copy: Copy, deps: PrefixSyncDeps) {
    const { platform: { clock, log }, upstream, report, stopping } = deps;
    this.#copy = copy;
    this.#deps = deps;
    this.#clock = clock;
    const credentials = () => upstream.credentials;
    this.#reader = new PrefixReader(copy.prefix, { ages: copy.ages, credentials, report });
    this.#pacer = new Pacer(clock, stopping);
    this.#status = new SyncStatus(copy, clock, log);
    this.#lag = new LagDetector(clock);
    copy.onDemand = () => this.#pacer.hurry();
  }

  /** Follows the prefix until the proxy stops. Never rejects. */
  async run(): Promise<void> {
    const { stopping } = this.#deps;
    while (!stopping.aborted) {
      try {
        const state = this.#state;
        if (state.phase === "memory-full") await this.#awaitRoom(state.overflow);
        else await this.#advance();
        if (!this.#isFull) this.#failingSinceMs = undefined;
      } catch (error) {
        if (!stopping.aborted) await this.#recover(toFollowError(error));
      }
    }
    this.#status.endArrival();
  }

  get #isFull(): boolean {
    return this.#state.phase === "memory-full" || this.#state.phase === "disk-full";
  }

  #dispatch(event: SyncEvent): void {
    this.#state = transition(this.#state, event);
    this.#copy.pendingBytes = this.#state.draft?.contents.sizeBytes ?? 0;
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

  /** Adds one response to the draft, and publishes the draft if that completes it. */
  async #advance(): Promise<void> {
    const isCurrent = this.#state.phase === "current";
    if (isCurrent) await this.#pacer.awaitTurn();
    // Only a response shows that a skipped partition is back, and a wait would delay it.
    const mayWait = isCurrent && !this.#copy.hasStalledPartition;
    const draft = await this.#withHome((pool, home) =>
      this.#extend(this.#findDraft(home), pool, mayWait)
    );
    if (draft === undefined) return;
    const state = this.#state;
    if (draft.isLoad) {
      this.#copy.noteStall();
      this.#status.noteLoad();
    }
    this.#copy.pendingBytes = draft.contents.sizeBytes;
    if (draft.contents.sizeBytes > this.#measureRoomBytes()) return this.#overflow(draft);
    if (draft.isStuck) return this.#dispatch({ kind: "draft-stuck" });
    const mayStore = state.phase !== "disk-full" || this.#clock.monotonicMs() >= state.storeAtMs;
    if (draft.isComplete && mayStore) await this.#publish(draft);
    if (this.#state.draft === undefined || draft.isBehind || draft.scan !== undefined) return;
    // The draft waits for the disk, for a partition, or for the value of a collection.
    if (this.#isFull) await this.#backOff(LASTING_RETRY_MS_MAX);
    else await this.#pacer.awaitTurn();
  }

  /** Returns the draft, or starts one that follows the copy or loads it anew. */
  #findDraft(home: HomeMap): Draft {
    const { phase, draft: open } = this.#state;
    if (open?.contents.home.clusterId === home.clusterId) return open;
    const { prefix, contents } = this.#copy;
    const canFollow = phase !== "loading" && contents?.home.clusterId === home.clusterId;
    const draft = new Draft(prefix, home, canFollow ? contents : undefined);
    this.#dispatch({ kind: "draft-started", draft });
    return draft;
  }

  /** Sends the draft's next request. Returns undefined if a reader has interrupted its wait. */
  async #extend(draft: Draft, pool: UpstreamPool, mayWait: boolean): Promise<Draft | undefined> {
    const { contents: { home }, scan } = draft;
    const { stopping } = this.#deps;
    const startedMs = this.#clock.monotonicMs();
    const isPollDue = draft.isBehind || !draft.takesPage(this.#copy.ages.now()) ||
      startedMs - this.#polledMs >= LOAD_POLL_INTERVAL_MS;
    const doubtedKey = draft.takeDoubtedKey();
    if (doubtedKey !== undefined) {
      const isTooLarge = await this.#reader.isTooLarge(pool, home, doubtedKey, stopping);
      if (isTooLarge) draft.noteTooLarge(doubtedKey);
    } else if (scan !== undefined && !isPollDue) {
      draft.addPage(await this.#reader.readPage(pool, home, scan.cursor, stopping));
    } else if (!await this.#poll(draft, pool, mayWait && !draft.isLoad)) return undefined;
    if (!mayWait) draft.requestsMs += this.#clock.monotonicMs() - startedMs;
    return draft;
  }

  /** Adds a poll to the draft. Returns false if a reader has interrupted its wait. */
  async #poll(draft: Draft, pool: UpstreamPool, mayWait: boolean): Promise<boolean> {
    const { contents: { home, applied, expiringCount }, changes, pageEnds: ends, isLoad } = draft;
    const request = {
      after: applied,
      ends,
      // No watch sees the versions of a draft that keeps no changes.
      isLatest: ends !== undefined || changes === undefined || this.#lag.isLagging,
      wantsTimes: isLoad || expiringCount > 0,
    };
    const poll = await this.#pacer.poll(mayWait ? WAIT_MS : 0, (wait) => {
      const onHead = () => (wait.onHead?.(), this.#status.noteArrival());
      return this.#reader.poll(pool, home, { ...request, ...wait, onHead });
    });
    if (poll === undefined) return false;
    draft.addPoll(poll);
    this.#lag.notePoll(poll);
    this.#polledMs = this.#clock.monotonicMs();
    return true;
  }

  /** Returns the size that a draft may have. A copy that is too large already may still shrink. */
  #measureRoomBytes(): number {
    const copy = this.#copy;
    return Math.max(this.#deps.copies.measureRoomBytes(copy), copy.contents?.sizeBytes ?? 0);
  }

  /** Publishes a draft, or keeps it if the disk does not take it. */
  async #publish(draft: Draft): Promise<void> {
    const { contents, changes, skipped, isLoad, isBehind, since } = draft;
    const startedMs = this.#clock.monotonicMs();
    try {
      await this.#copy.publish(contents, changes, skipped);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const storeAtMs = startedMs + REST_FACTOR * (this.#clock.monotonicMs() - startedMs);
      this.#dispatch({ kind: "store-failed", draft, storeAtMs });
      this.#copy.noteStall();
      return this.#status.noteProblem(new FollowError("disk-full", error.message));
    }
    const isRecent = startedMs - since!.monotonicMs < BEHIND_AFTER_MS;
    this.#dispatch({ kind: "published", isCurrent: !isBehind && isRecent });
    this.#status.notePublished(isLoad, !isBehind && isRecent, skipped);
    this.#overflowRestMs = 0;
    if (isLoad) this.#deps.copies.deleteRemoved();
  }

  /** Gives up a draft that does not fit in memory. */
  #overflow({ contents, requestsMs }: Draft): void {
    const doubledMs = Math.min(DOUBLED_REST_MS_MAX, 2 * this.#overflowRestMs);
    this.#overflowRestMs = Math.max(REST_FACTOR * requestsMs, doubledMs);
    const overflow = new Overflow(contents, this.#clock.monotonicMs() + this.#overflowRestMs);
    this.#dispatch({ kind: "overflowed", overflow });
    this.#copy.noteStall();
    this.#noteMemoryFull();
  }

  #noteMemoryFull(): void {
    const roomBytes = this.#measureRoomBytes();
    const reason = `the prefix exceeds the ${roomBytes} bytes that --memory-max leaves to it`;
    this.#status.noteProblem(new FollowError("memory-full", reason));
  }

  /** Polls once for the sizes of an overflow, and starts a load if the prefix may fit again. */
  async #awaitRoom(overflow: Overflow): Promise<void> {
    const { stopping: signal } = this.#deps;
    // This poll also reports the overflow to the cluster.
    const poll = await this.#withHome((pool, home) => {
      if (home.clusterId !== overflow.clusterId) overflow.forget();
      const request = { after: overflow.applied, isLatest: true, wantsTimes: false, signal };
      return this.#reader.poll(pool, home, request);
    });
    overflow.addPoll(poll);
    if (poll.partial.size > 0) return;
    const mayFit = overflow.sizeBytesMin <= this.#measureRoomBytes();
    if (mayFit && this.#clock.monotonicMs() >= overflow.loadAtMs) {
      return this.#dispatch({ kind: "may-fit" });
    }
    this.#noteMemoryFull();
    await this.#backOff(LASTING_RETRY_MS_MAX);
  }

  /** Records a failed request, and waits until the next attempt. */
  async #recover(error: FollowError): Promise<void> {
    const state = this.#state;
    const isUnreachable = error.problem === "unreachable";
    const failingMs = this.#measureFailingMs();
    // A full proxy cannot follow whatever the line does, and goes on saying so.
    const isExplained = this.#isFull;
    this.#copy.noteStall();
    if (!(error instanceof OutrunError)) this.#dispatch({ kind: "request-failed" });
    else if (state.phase === "memory-full") state.overflow.forget();
    else this.#dispatch({ kind: "history-lost" });
    // One failed request is no outage.
    const isBlip = isUnreachable && failingMs < OUTAGE_AFTER_MS && this.#copy.isFollowing;
    if (!isBlip && !isExplained) this.#status.noteProblem(error);
    await this.#backOff(isUnreachable ? RETRY_MS_MAX : LASTING_RETRY_MS_MAX);
  }

  #measureFailingMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - (this.#failingSinceMs ??= nowMs);
  }

  #backOff(delayMsMax: number): Promise<void> {
    const delayMs = Math.min(delayMsMax, RETRY_MS_MIN + RETRY_SHARE * this.#measureFailingMs());
    return this.#pacer.sleep(delayMs * (0.5 + this.#deps.platform.random.float() / 2));
  }
}
