// Finds the position from which delivery continues, by comparing each segment with its cursor.
//
//   the cursor is…             because…                              so the proxy…
//   at `done`, or beyond it    a response or a mark was lost         adopts it
//   at an unknown entry        a copy of the machine has delivered   records its entries as doubts
//   missing, and is not due    the segment is new, or was skipped    creates it
//   behind, or missing         see `diagnose`                        delivers again, or pauses
//
// A cursor is created only once all older segments are settled. A restored cluster that has the
// cursor of the oldest segment therefore lacks no entry that the proxy has deleted.

import { hexFromBytes, utf8Bytes } from "../../base/bytes.ts";
import { TXN_REQUEST_OPERATIONS_MAX } from "../../base/limits.ts";
import { IN_DOUBT, listOutboxKeys } from "../../base/outbox_keys.ts";
import type { EdgePlatform } from "../config.ts";
import { type Cursor, decodeCursor, encodeCursor, findCheck, toCursorKey } from "./cursor.ts";
import { type HomeClient, Pause } from "./home_client.ts";
import type { Mark } from "./progress.ts";
import type { Segment } from "./segment.ts";
import type { OutboxStore } from "./store.ts";

/** The oldest segment with pending entries, and its cursor. A twin has no cursor of its own. */
export interface Position {
  readonly segment: Segment;
  readonly cursor: Cursor | "twin";
}

interface Reading {
  readonly segment: Segment;
  readonly cursor: Cursor | undefined;
  readonly revision: number;
  readonly standing: "reached" | "twin" | "not-due" | "short";
}

function judge(segment: Segment, cursor: Cursor | undefined): Reading["standing"] {
  const { clusterId, done, sent } = segment.progress;
  if (cursor !== undefined) {
    if (cursor.through > segment.length) return "twin";
    const checks = [cursor.check, findCheck(segment, cursor.through)];
    if (checks[0] !== checks[1] && !checks.includes("-")) return "twin";
    if (cursor.through >= done) return "reached";
  }
  return clusterId === undefined || sent === 0 ? "not-due" : "short";
}

/**
 * Explains why some cursors are short. In a restored backup, they are complete up to one point, and
 * the data is as old as they are. In any other case, only a person knows what the data includes.
 */
function diagnose(readings: readonly Reading[], clusterId: string) {
  const first = readings.findIndex(({ standing }) => standing === "short");
  const isCut = readings[0].cursor !== undefined &&
    readings.slice(first + 1).every(({ cursor }) => !cursor?.through);
  const isNew = readings.every(({ segment, standing }) =>
    standing !== "short" || segment.progress.clusterId !== clusterId
  );
  if (isNew) return isCut ? "restored" : "new-cluster";
  return isCut ? "cursor-behind" : "cursor-lost";
}

/** Returns the reasons that mark the entries after `from`, up to `through`, as doubts. */
function listDoubts({ progress }: Segment, from: number, through: number): Mark["reasons"] {
  const seqs = Array.from({ length: through - from }, (_, i) => from + 1 + i);
  return Object.fromEntries(seqs.map((seq) => [seq, progress.reasons.get(seq) ?? IN_DOUBT]));
}

/** Names the prefixes of the cursors, which are not all under today's `--name`. */
function explainRefusal({ problem, message }: Pause, segments: readonly Segment[]): Pause {
  const prefixes = new Set(segments.map(({ owner }) => listOutboxKeys(owner).prefix));
  return new Pause(problem, `cannot read ${[...prefixes].join(" and ")}: ${message}`);
}

/** Returns a name for an incident that stays the same when the proxy restarts. */
export function nameIncident({ digest }: EdgePlatform, facts: readonly unknown[]): string {
  return hexFromBytes(digest.sha256(utf8Bytes(facts.join(" "))).subarray(0, 6));
}

/** All calls can throw `Pause` and `DiskError`. */
export class Reconciler {
  readonly #store: OutboxStore;
  readonly #home: HomeClient;
  readonly #name: string;
  readonly #platform: EdgePlatform;
  /** The cluster in which all cursors were found in order. */
  #verifiedClusterId: string | undefined;

  constructor(store: OutboxStore, home: HomeClient, name: string, platform: EdgePlatform) {
    this.#store = store;
    this.#home = home;
    this.#name = name;
    this.#platform = platform;
  }

  get isVerified(): boolean {
    return this.#verifiedClusterId === this.#home.clusterId;
  }

  /** Returns the position, or undefined if nothing is pending. That case usually needs no request. */
  async locate(): Promise<Position | undefined> {
    for (;;) {
      const { segments } = this.#store;
      if (!this.isVerified) await this.#verifyAll();
      const at = segments.findIndex(this.#isDue);
      if (at < 0) return undefined;
      // The predecessor shows a deletion of the cursors that has happened between two segments.
      const readings = await this.#read([
        ...segments.slice(Math.max(0, at - 1), at).filter(this.#isWatched),
        segments[at],
      ]);
      if (readings.some(({ standing }) => standing === "short")) {
        this.#verifiedClusterId = undefined;
        continue;
      }
      const reading = readings.at(-1)!;
      const { segment } = reading;
      const cursor = reading.standing === "not-due"
        ? await this.#create(reading)
        : await this.#adopt(reading);
      if (cursor !== undefined && segment.pendingCount > 0) return { segment, cursor };
    }
  }

  /** Returns whether a segment has work. A start under a mistyped name leaves none by itself. */
  readonly #isDue = ({ owner, length, pendingCount, progress }: Segment): boolean =>
    pendingCount > 0 || progress.clusterId === undefined && (length > 0 || owner === this.#name);

  /** Returns whether a cursor matters. The token may no longer reach those of an earlier name. */
  readonly #isWatched = ({ owner, pendingCount, progress: { clusterId } }: Segment): boolean =>
    clusterId !== undefined &&
    (owner === this.#name || pendingCount > 0 || clusterId !== this.#home.clusterId);

  async #verifyAll(): Promise<void> {
    const readings = await this.#read(this.#store.segments.filter(this.#isWatched));
    const short = readings.filter(({ standing }) => standing === "short");
    if (short.length > 0) await this.#settle(short, diagnose(readings, this.#home.clusterId));
    for (const reading of readings) {
      if (reading.standing === "not-due") await reading.segment.progress.mark({ clusterId: null });
      else if (reading.standing !== "short") await this.#adopt(reading);
    }
    this.#verifiedClusterId = this.#home.clusterId;
  }

  async #read(segments: readonly Segment[]): Promise<Reading[]> {
    const readings: Reading[] = [];
    while (readings.length < segments.length) {
      const some = segments.slice(readings.length, readings.length + TXN_REQUEST_OPERATIONS_MAX);
      const then = some.map((segment) => ({ op: "get", key: toCursorKey(segment) }));
      const { results } = await this.#home.commit({ then, unlogged: true }).catch((pause) => {
        throw pause.problem === "refused" ? explainRefusal(pause, some) : pause;
      });
      for (const [i, segment] of some.entries()) {
        const { revision, record } = results[i];
        const cursor = decodeCursor(record?.value);
        readings.push({ segment, cursor, revision, standing: judge(segment, cursor) });
      }
    }
    return readings;
  }

  /** Sets the short segments back to their cursors, or skips what they have delivered. */
  async #settle(short: readonly Reading[], problem: ReturnType<typeof diagnose>): Promise<void> {
    const { clusterId } = this.#home;
    const { segment: newest } = short.at(-1)!;
    const incident = nameIncident(this.#platform, [clusterId, newest.id, newest.progress.done]);
    const message = `${toCursorKey(short[0].segment)} is missing, or has gone back`;
    const order = problem === "restored" ? "resend" : await this.#home.takeOrder(
      listOutboxKeys(this.#name).order,
      new Pause(problem, message, { incident }),
    );
    const fields = { event: "edge.outbox_resumed", cause: problem, order } as const;
    this.#platform.log.log("warn", "the cluster has lost the outbox's position", fields);
    for (const { segment: { progress }, cursor } of short) {
      const done = cursor?.through ?? 0;
      if (order === "resend") {
        await progress.mark({ clusterId: cursor ? clusterId : null, done, sent: done });
        continue;
      }
      // After a restart without this mark, a new cursor would look like a restored backup.
      const { clusterId: earlier } = progress;
      if (await progress.mark({ clusterId: null })) continue;
      await progress.mark({ clusterId: earlier });
      throw new Pause("site-disk", "the disk cannot store the order to skip");
    }
  }

  /** Creates a cursor at `done`. Returns undefined if its key has changed meanwhile. */
  async #create({ segment, revision }: Reading): Promise<Cursor | undefined> {
    const { progress, progress: { done, sent } } = segment;
    // Only the lost cursor knew whether the last request was applied.
    if (sent > done) await progress.mark({ reasons: listDoubts(segment, done, sent) });
    const cursor = { through: done, check: findCheck(segment, done), after: done, reasons: {} };
    const key = toCursorKey(segment);
    const { succeeded } = await this.#home.commit({
      if: [{ key, revision }],
      then: [{ op: "put", key, value: encodeCursor(cursor) }],
    });
    if (!succeeded) return undefined;
    await progress.mark({ clusterId: this.#home.clusterId });
    return cursor;
  }

  async #adopt({ segment, cursor, standing }: Reading): Promise<Position["cursor"]> {
    const { progress, progress: { done } } = segment;
    const { clusterId } = this.#home;
    const isNew = progress.clusterId !== clusterId;
    if (standing === "twin") {
      await this.#store.seal(segment);
      // A restored cluster may have lost the records of earlier doubts.
      const doubts = isNew ? progress.reasons.entries().filter(([, why]) => why === IN_DOUBT) : [];
      const from = [...doubts].reduce((least, [seq]) => Math.min(least, seq - 1), done);
      if (!isNew && from === segment.length) return "twin";
      const reasons = listDoubts(segment, done, segment.length);
      await progress.mark({ clusterId, done: from, reasons });
      return "twin";
    }
    const { through, after, reasons: listed } = cursor!;
    if (!isNew && through === done) return cursor!;
    const reasons: Record<number, string | null> = {
      ...listDoubts(segment, done, Math.max(done, after)),
    };
    for (let seq = Math.max(done, after) + 1; seq <= through; seq++) {
      if (seq in listed || progress.reasons.has(seq)) reasons[seq] = listed[seq] ?? null;
    }
    await progress.mark({ clusterId, done: through, ...isNew && { sent: through }, reasons });
    return cursor!;
  }
}
