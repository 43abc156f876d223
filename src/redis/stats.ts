// Counters and rates of the Redis frontend, reported by INFO.

/** Minimum interval over which rates are averaged. */
const RATE_OVER_MS = 1000;

/** The codes that are counted apart from ERR. A script's own code might be another token's data. */
const ERROR_CODES =
  ("BUSYGROUP BUSYKEY CLUSTERDOWN CROSSSLOT EXECABORT MISCONF MOVED NOAUTH NOGROUP " +
    "NOPERM NOPROTO NOSCRIPT NOTBUSY OOM TRYAGAIN UNBLOCKED UNKNOWN WRONGPASS WRONGTYPE").split(
      " ",
    );

const NOTHING = {
  connections: 0,
  rejectedConnections: 0,
  commands: 0,
  readBytes: 0,
  writtenBytes: 0,
  /** Key lookups by read commands that found the key (`hits`) or did not (`misses`). */
  hits: 0,
  misses: 0,
};

type Counts = typeof NOTHING;

/** Statistics of one command. A rejected call was not executed, and a failed call was. */
interface CommandCounts {
  calls: number;
  durationUs: number;
  rejectedCalls: number;
  failedCalls: number;
}

export class RedisStats {
  /** Statistics of the commands that have been received, by name. */
  readonly commands = new Map<string, CommandCounts>();
  /** Numbers of error replies, by their code. */
  readonly errors = new Map<string, number>();
  /** Numbers of expired and evicted keys at the last reset. */
  removedBefore = { expired: 0, evicted: 0 };
  /** Highest memory usage that INFO has observed. */
  peakBytes = 0;
  #counts: Counts = { ...NOTHING };
  #before: { readonly atMs: number; readonly counts: Counts };
  #perSecond: Counts = NOTHING;

  constructor(nowMs: number) {
    this.#before = { atMs: nowMs, counts: NOTHING };
  }

  get counts(): Counts {
    return this.#counts;
  }

  forCommand(name: string): CommandCounts {
    let counts = this.commands.get(name);
    if (counts === undefined) {
      counts = { calls: 0, durationUs: 0, rejectedCalls: 0, failedCalls: 0 };
      this.commands.set(name, counts);
    }
    return counts;
  }

  countError(text: string): void {
    const code = ERROR_CODES.find((known) => text.startsWith(`${known} `)) ?? "ERR";
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }

  /**
   * Returns the rates since the last sample, or the previous rates if that sample is too recent.
   */
  perSecond(nowMs: number): Counts {
    const { atMs, counts } = this.#before;
    const seconds = (nowMs - atMs) / 1000;
    if (nowMs - atMs < RATE_OVER_MS) return this.#perSecond;
    this.#before = { atMs: nowMs, counts: { ...this.#counts } };
    const names = Object.keys(NOTHING) as (keyof Counts)[];
    this.#perSecond = Object.fromEntries(
      names.map((name) => [name, (this.#counts[name] - counts[name]) / seconds]),
    ) as Counts;
    return this.#perSecond;
  }

  /** Resets the counters. */
  reset(nowMs: number, removed: RedisStats["removedBefore"]): void {
    this.commands.clear();
    this.errors.clear();
    this.removedBefore = removed;
    this.#counts = { ...NOTHING };
    this.#before = { atMs: nowMs, counts: NOTHING };
  }
}
