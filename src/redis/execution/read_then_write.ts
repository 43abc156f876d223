// Commands that depend on what keys hold, and those that stand beside them. What all connections ask of one partition
// gathers while the previous commands are under way. Then they are tried in their order on what this node has applied, and
// what comes of it is committed as one transaction, on condition that no key that they looked at has changed. If one has,
// all is done again. A node without a replica asks the leader for the records first.

import type { LogIndex, PartitionId } from "../../base/ids.ts";
import {
  READ_RECORDS_MAX,
  REDIS_CONFLICTS_MAX,
  REDIS_ERRAND_SIZE_BYTES_MAX,
  TXN_COMPARES_MAX,
  TXN_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import { busy, failure } from "../../node/failure.ts";
import type { AppliedState, Failure } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { isLong } from "../../store/mod.ts";
import type { Key, RecordView, TxnOperation } from "../../store/types.ts";
import { Basis } from "./basis.ts";
import { recordOf } from "../commands/reading.ts";
import { CROSS_PARTITION } from "../errors.ts";
import { type Done, isOwnFault } from "./answers.ts";
import { isForwarded } from "./errands.ts";
import { LeaderClock } from "./leader_clock.ts";
import type { FetchedItems } from "./long_values.ts";
import type { Keyspace } from "./keyspace.ts";
import { ErrorReply, NO_LIST, type Reply } from "../protocol/reply.ts";
import type { Draft, Errand } from "./drafts.ts";
import { LONG_ELSEWHERE } from "./dry_run.ts";
import type { Pacer } from "../scripts/pacer.ts";
import { SEVERAL } from "../spread.ts";
import { Tidying } from "./tidying.ts";
import type { KeptStructures } from "../structures/kept_structures.ts";
import { type Lacking, TOO_MANY_KEYS, type Tried, tryTogether, type Untogether } from "./trial.ts";

/** The outcome of a draft. */
export type Drafted = { readonly ok: true; readonly reply: Reply } | Failure;

interface Waiting extends Draft {
  /** Whose it is: what one owner has sent stays in its order. */
  readonly owner: object;
  settle(drafted: Drafted): void;
}

export interface ReadThenWriteOptions {
  readonly clock: Clock;
  readonly keyspace: Keyspace;
  readonly valueSizeBytesMax: number;
  readonly kept: KeptStructures;
  readonly pacer: Pacer;
  /** Structures with longer documents become long values where the partition knows them. */
  documentSizeBytesMax(): number;
  /** Carries out scripts that look at keys of other partitions, which they have not named; absent: they fail. */
  readonly elsewhere?: (draft: Draft) => Promise<Drafted>;
  /** Has another node carry out what needs items of long values that this one hasn't; absent: it fails. */
  readonly send?: (partition: PartitionId, errand: Errand) => Promise<Drafted>;
}

export class ReadsThenWrites {
  readonly #options: ReadThenWriteOptions;
  readonly #lanes = new Map<PartitionId, Lane>();

  constructor(options: ReadThenWriteOptions) {
    this.#options = options;
  }

  /**
   * Carries a draft out, after those that its owner submitted before it. All its keys are of `partition`. Never rejects.
   */
  submit(partition: PartitionId, draft: Draft, owner: object = draft): Promise<Drafted> {
    let lane = this.#lanes.get(partition);
    if (lane === undefined) {
      // What concerns several partitions has a lane of its client's anyway.
      lane = new Lane(partition, this.#options, partition === SEVERAL);
      this.#lanes.set(partition, lane);
    }
    const own = lane;
    return new Promise((settle) => own.add({ ...draft, owner, settle }));
  }
}

/** Each round reads all known keys again, so their number bounds the work of one request. */
const READ_ROUNDS_MAX = 1000;
const TOO_MANY_ROUNDS = new ErrorReply(
  `ERR Cannot find the keys of the request in ${READ_ROUNDS_MAX} rounds of reads; nothing was done. ` +
    "Pass a script its keys in KEYS",
);
const TOO_MUCH_TO_FETCH = new ErrorReply(
  `ERR Cannot combine more than ${REDIS_ERRAND_SIZE_BYTES_MAX} bytes of collections that are stored ` +
    "on different nodes; nothing was done. Give their keys the same {tag}",
);
/** The dry run's replies are wrong, and must not acknowledge anything. */
const NOT_AS_TRIED = failure(
  "internal",
  "unknown",
  "an operation failed that had passed its dry run",
);
/** Marks a group in which a watched key was touched. Its client is answered with nil. */
const DEMAND_UNMET = new ErrorReply("ERR a watched key was touched");
const ELSEWHERE = new ErrorReply(`${CROSS_PARTITION}; nothing was done`);
const TOO_MANY_CONFLICTS = new ErrorReply(
  "TRYAGAIN others change the same keys all the time; nothing was done",
);

/** Between two looks at locked keys; so all looks take as long as the finisher of a dead coordinator may need. */
const LOCKED_PAUSE_MS_MAX = 20;
/** How long a replica may take to be as far as the leader was. */
const CATCH_UP_MS_MAX = 50;

/** Why the first `count` drafts of a group were not carried out. */
type Stopped =
  | Untogether
  | { readonly count: number; readonly failure: Failure }
  /** The draft needs a long value of this partition, whose leader can carry it out. */
  | { readonly count: 1; readonly sendTo: PartitionId };

/** What has been learned about the data that a group needs. */
interface Needs {
  /** The keys that the drafts use without naming them. */
  readonly keys: Set<Key>;
  /** The items of long values of which this node has no replica. */
  readonly items: Map<Key, FetchedItems>;
}

/** The drafts of one partition, one group after the other. */
class Lane {
  readonly #partition: PartitionId;
  readonly #options: ReadThenWriteOptions;
  #waiting: Waiting[] = [];
  #isBusy = false;
  /** What this lane has written and this node has not applied yet. */
  readonly #written = new Map<
    Key,
    { readonly appliedIndex: LogIndex; readonly record: RecordView | undefined }
  >();

  #longWrittenAt: LogIndex = 0;
  readonly #leaderClock: LeaderClock;
  readonly #tidying = new Tidying((draft) =>
    new Promise((settle) => this.add({ ...draft, owner: {}, settle }))
  );
  /** It is one owner's, and waits for locked keys. */
  readonly #isAside: boolean;

  constructor(partition: PartitionId, options: ReadThenWriteOptions, isAside = false) {
    this.#partition = partition;
    this.#options = options;
    this.#isAside = isAside;
    this.#leaderClock = new LeaderClock(options.clock);
  }

  add(draft: Waiting): void {
    this.#waiting.push(draft);
    if (this.#isBusy) return;
    this.#isBusy = true;
    // At the end of the turn: what other connections sent at the same time goes with it.
    this.#options.clock.defer(() => void this.#run());
  }

  async #run(): Promise<void> {
    while (this.#waiting.length > 0) {
      const failure = await this.#next();
      // What had come by then must not take effect without what it follows (RULES 42).
      if (failure !== undefined) {
        for (const { settle } of this.#waiting.splice(0)) settle({ ...failure, outcome: "none" });
      }
    }
    this.#isBusy = false;
  }

  /** Settles the first drafts, as many as go together. Returns why the partition refused them, if it did. */
  async #next(): Promise<Failure | undefined> {
    for (let most = this.#waiting.length;;) {
      const done = await this.#carryOut(this.#waiting.slice(0, most));
      if ("replies" in done) {
        const { replies } = done;
        const settled = this.#waiting.splice(0, replies.length);
        settled.forEach(({ settle }, i) => settle({ ok: true, reply: replies[i] }));
        return undefined;
      }
      const { count } = done;
      let fault: Drafted = "sendTo" in done
        ? await this.#options.send!(done.sendTo, this.#waiting[0].errand!)
        : "reply" in done
        ? { ok: true, reply: done.reply }
        : done.failure;
      if (!fault.ok && fault.code === "busy" && fault.keys?.length && !this.#isAside) {
        this.#setAside(count, fault.keys);
        return undefined;
      }
      const { elsewhere } = this.#options;
      if (count === 1 && fault.ok && fault.reply === ELSEWHERE && elsewhere !== undefined) {
        fault = await elsewhere(this.#waiting[0]);
      }
      if (!fault.ok && !isOwnFault(fault)) {
        for (const { settle } of this.#waiting.splice(0, count)) settle(fault);
        return fault;
      }
      if (count === 1) {
        const isCalledOff = fault.ok && fault.reply === DEMAND_UNMET;
        this.#waiting.shift()!.settle(isCalledOff ? { ok: true, reply: NO_LIST } : fault);
        return undefined;
      }
      // Down to the one that is to blame.
      most = count >>> 1;
    }
  }

  /**
   * Of the first `count` drafts, those that want locked keys go on in lanes of their owners', with all that these have
   * sent after them: nobody else waits.
   */
  #setAside(count: number, locked: readonly Key[]): void {
    const tried = this.#waiting.slice(0, count);
    const naming = tried.filter(({ keys }) => keys.some((key) => locked.includes(key)));
    const lanes = new Map<object, Lane>();
    // Scripts need not name their keys: then it may be any of them.
    for (const { owner } of naming.length > 0 ? naming : tried) {
      if (!lanes.has(owner)) lanes.set(owner, new Lane(this.#partition, this.#options, true));
    }
    this.#waiting = this.#waiting.filter((draft) => {
      const lane = lanes.get(draft.owner);
      lane?.add(draft);
      return lane === undefined;
    });
  }

  /**
   * Carries out the first drafts of a group in one step. They are tried anew only after their last transaction is known
   * not to have happened (RULES 65): until then the keyspace asks for the outcome of the same one.
   */
  async #carryOut(group: readonly Draft[]): Promise<Tried | Stopped> {
    const { keyspace } = this.#options;
    const needs: Needs = { keys: new Set(), items: new Map() };
    /** How far the records must have come that the drafts are tried on, and whether a read says so that began later. */
    let from = this.#longWrittenAt;
    let isSure = false;
    let mustConfirm = false;
    for (let conflicts = 0, rounds = 0; conflicts < REDIS_CONFLICTS_MAX;) {
      if (rounds === READ_ROUNDS_MAX) return { count: group.length, reply: TOO_MANY_ROUNDS };
      if (mustConfirm || this.#lacksTime) {
        const confirmed = await keyspace.confirm(this.#partition);
        if (!confirmed.ok) return { count: group.length, failure: confirmed };
        this.#leaderClock.set(confirmed.timeMs);
        from = confirmed.appliedIndex;
        isSure = true;
        mustConfirm = false;
      }
      const basis = await this.#basis(group, needs, from, isSure);
      if (!(basis instanceof Basis)) return { count: group.length, ...basis };
      const { pacer } = this.#options;
      if (pacer.isPaused && keyspace.applied(this.#partition) !== undefined) {
        // A local basis is a live view of the replica, so it cannot be kept across a pause.
        await pacer.whenReady(() => {});
        continue;
      }
      const attempt = () => this.#try(group, basis);
      const tried = pacer.isPaused ? await pacer.whenReady(attempt) : attempt();
      if ("missing" in tried) {
        for (const key of tried.missing) needs.keys.add(key);
        // With more of them there would be more to read, time after time.
        group = group.slice(0, tried.count);
        rounds++;
        continue;
      }
      if ("reply" in tried && tried.reply === LONG_ELSEWHERE) {
        const found = await this.#findItems(group[0], tried, basis.withoutItems!, needs);
        if (found === "changed") conflicts++;
        else if (found === "fetched") rounds++;
        else return found;
        continue;
      }
      if ("reply" in tried && tried.count > 1) return tried;
      if ("reply" in tried || tried.operations.length === 0 && !basis.isAhead) {
        const answer = basis.isSure
          ? { ok: true, unchanged: basis.locked.length === 0 } as const
          : basis.size > TXN_COMPARES_MAX // too many for one request to the leader
          ? { ok: true, unchanged: false } as const
          : await keyspace.unchanged(this.#partition, basis.seen());
        if (!answer.ok) return { count: group.length, failure: answer };
        if (answer.unchanged) {
          if ("done" in tried) tried.done(0);
          return tried;
        }
        const { locked } = basis;
        if (locked.length > 0 && !this.#isAside) {
          return { count: group.length, failure: busy(locked) };
        }
        if (locked.length > 0) await this.#pause(Math.min(conflicts, LOCKED_PAUSE_MS_MAX));
        // What others change all the time would never be found unchanged.
        mustConfirm = true;
      } else {
        const { replies, operations, compares, untidy, done } = tried;
        const outcome = await keyspace.submit(
          this.#partition,
          operations,
          compares,
          undefined,
          !this.#isAside,
        );
        if (!outcome.ok) return { count: replies.length, failure: outcome };
        this.#leaderClock.set(outcome.timeMs);
        if (outcome.results.some(({ kind }) => kind === "failed")) {
          return { count: replies.length, failure: NOT_AS_TRIED };
        }
        if (outcome.succeeded) {
          this.#noteWritten(outcome, tried);
          done(outcome.appliedIndex);
          for (const key of untidy) void this.#tidying.begin(key);
          return tried;
        }
        // A retry resolves a conflict, but not an unmet demand.
        const isMet = await keyspace.check(basis.demands, !this.#isAside);
        if (isMet === false) return { count: replies.length, reply: DEMAND_UNMET };
        if (isMet !== true) return { count: replies.length, failure: isMet };
        from = outcome.appliedIndex;
      }
      conflicts++;
    }
    return { count: group.length, reply: TOO_MANY_CONFLICTS };
  }

  /** Whether drafts would run on a follower's replica without a recent reading of the leader's time. */
  get #lacksTime(): boolean {
    const { keyspace } = this.#options;
    return !keyspace.leads(this.#partition) && this.#leaderClock.isStale &&
      keyspace.applied(this.#partition) !== undefined;
  }

  /**
   * Deals with a long value whose items this node lacks. The draft goes to the value's leader if it
   * can. If it has come from another node already, the items come here instead.
   */
  async #findItems(
    { errand }: Draft,
    tried: Untogether,
    record: RecordView,
    { items }: Needs,
  ): Promise<"changed" | "fetched" | Stopped> {
    const { keyspace, send } = this.#options;
    if (keyspace.hasApplied(record)) return "changed";
    if (tried.count > 1) return tried;
    if (send !== undefined && errand !== undefined && !isForwarded(errand)) {
      return { count: 1, sendTo: keyspace.homeOf(record.key) };
    }
    items.delete(record.key);
    const heldBytes = items.values().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    const fetched = await keyspace.fetchItems(record, REDIS_ERRAND_SIZE_BYTES_MAX - heldBytes);
    if (fetched === "changed") return fetched;
    if (fetched === "too-large") return { count: 1, reply: TOO_MUCH_TO_FETCH };
    if (!fetched.ok) return { count: 1, failure: fetched };
    items.set(record.key, fetched);
    return "fetched";
  }

  #try(group: readonly Draft[], basis: Basis): Tried | Untogether | Lacking {
    const documentSizeBytesMax = this.#options.keyspace.hasLongValues(this.#partition)
      ? this.#options.documentSizeBytesMax()
      : Infinity;
    const spansPartitions = this.#partition === SEVERAL;
    const options = { ...this.#options, documentSizeBytesMax, spansPartitions };
    const tried = tryTogether(group, basis, options);
    if (!("missing" in tried)) return tried;
    // Only the first missing key is certainly needed. The others may follow from a wrong guess.
    const missing = [...tried.missing];
    if (!this.#isOwn(missing[0])) return { count: group.length, reply: ELSEWHERE };
    return { ...tried, missing: new Set(missing.filter((key) => this.#isOwn(key))) };
  }

  #isOwn(key: Key): boolean {
    return this.#options.keyspace.partitionOf(key) === this.#partition;
  }

  /** What this node has applied, if it is so far in time; else the records of the keys that are known to be needed. */
  async #basis(
    group: readonly Draft[],
    needs: Needs,
    from: LogIndex,
    isSure: boolean,
  ): Promise<Basis | { readonly reply: ErrorReply } | { readonly failure: Failure }> {
    const { keyspace } = this.#options;
    for (let waitedMs = 0; waitedMs < CATCH_UP_MS_MAX; waitedMs++) {
      const state = keyspace.applied(this.#partition);
      if (state === undefined) break;
      if (state.appliedIndex >= from) return this.#basisHere(state, isSure);
      await this.#pause();
    }
    const keys = [...new Set([...group.flatMap((draft) => draft.keys), ...needs.keys])];
    // A large group is split, because only its first drafts may fit in one step.
    const keysMax = group.length > 1 ? READ_RECORDS_MAX : TXN_COMPARES_MAX;
    const keysBytes = keys.reduce((sum, key) => sum + key.length, 0);
    if (keys.length > keysMax || keysBytes > TXN_SIZE_BYTES_MAX) return { reply: TOO_MANY_KEYS };
    const outcome = await keyspace.submit(
      this.#partition,
      keys.map((key) => ({ kind: "get", key })),
      [],
      undefined,
      !this.#isAside,
    );
    if (!outcome.ok) return { failure: outcome };
    const held = new Map(keys.map((key, i) => [key, recordOf(outcome.results[i])]));
    // A follower learns of a commit a moment after the leader has served it.
    const longs = [...held.values()].filter((record) => isLong(record?.value));
    for (let waitedMs = 0; waitedMs < CATCH_UP_MS_MAX; waitedMs++) {
      if (longs.every((record) => keyspace.hasApplied(record!) !== false)) break;
      await this.#pause();
    }
    const source = {
      showsDocuments: true,
      has: (key: Key) => held.has(key),
      get: (key: Key) => held.get(key),
      lists: (key: Key) => {
        const record = held.get(key);
        const fetched = needs.items.get(key);
        if (record === undefined) return undefined;
        return fetched?.revision === record.revision ? fetched.lists : keyspace.lists(record);
      },
    };
    return new Basis(source, outcome, true, true);
  }

  #pause(delayMs = 1): Promise<void> {
    return new Promise((resolve) => this.#options.clock.setTimer(delayMs, () => resolve()));
  }

  #basisHere(state: AppliedState, isSure: boolean): Basis {
    const written = this.#written;
    for (const [key, { appliedIndex }] of written) {
      if (appliedIndex <= state.appliedIndex) written.delete(key);
    }
    const get = (key: Key) => {
      const own = written.get(key);
      return own === undefined ? state.get(key) : own.record;
    };
    const { lists, isLocked, appliedIndex } = state;
    const timeMs = this.#options.keyspace.leads(this.#partition)
      ? state.timeMs
      : this.#leaderClock.correct(state.timeMs);
    const source = { has: (key: Key) => this.#isOwn(key), get, lists, isLocked };
    return new Basis(source, { appliedIndex, timeMs }, isSure);
  }

  /** Notes what this node will apply in a moment, if another one leads. */
  #noteWritten({ appliedIndex, timeMs }: Done, tried: Tried): void {
    const state = this.#options.keyspace.applied(this.#partition);
    if (state === undefined || state.appliedIndex >= appliedIndex) return;
    // Items are not kept here: the next commands wait for them.
    const changesItems = ({ kind }: TxnOperation) => kind === "edit" || kind === "move";
    if (tried.operations.some(changesItems)) this.#longWrittenAt = appliedIndex;
    const revision: number = appliedIndex;
    for (const [key, record] of tried.written(timeMs)) {
      const now = record && { ...record, revision };
      this.#written.set(key, { appliedIndex, record: now });
    }
  }
}
