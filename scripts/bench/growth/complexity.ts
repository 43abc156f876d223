// The growth that each input may have, and the verdict on its measured costs.

import type { Axis } from "./axes.ts";

/** What one request has cost all nodes together. */
export interface Cost {
  readonly cpuUs: number;
  readonly loggedBytes: number;
  /** The first error among the responses. */
  readonly error?: string | undefined;
}

/** The inputs whose cost may be linear in the size along an axis. All others must stay flat. */
type Allowances = Readonly<Record<Axis, readonly RegExp[]>>;

/** Redis documents these commands as linear, and these routes return or remove what grows. */
const INHERENT: Allowances = {
  keys: [
    /^(?:keys|flushall|flushdb) /,
    /^(?:GET|DELETE) \/keys\?(?!countOnly)/,
    /\/hash$|\/copy$|\/changes\?/,
  ],
  members: [
    /^(?:hgetall|hkeys|hvals|smembers|copy|dump|del|flushall|flushdb) |SMEMBERS @set|\$copier/,
    /^geosearch .*WITHDIST/,
    /^(?:lindex|lset|linsert|lrem|lpos|sort|sort_ro) @(?:list|set)|^ltrim @list 1 1/,
    /^[sz](?:union|diff)\w* .*@z?set|^[sz]inter\w* .*@z?set @z?set/,
    /^z\w*rangebylex |^x(?:add|trim) @stream MAXLEN|^xgroup destroy/,
    /^(?:GET|DELETE) \/key\/%40\w+$|gets of a structure|^GET \/keys\?limit|\/hash$|\/copy$/,
  ],
  consumers: [
    /^xinfo (?:consumers|groups|stream .*FULL)|^xgroup destroy|^xpending @stream \w+$/,
    /^dump @stream|\$copier 2 @stream/,
    /^GET \/key\/%40stream|gets of a structure|^GET \/keys\?limit/,
  ],
  listeners: [/^client (?:list|kill)|^pubsub (?:shard)?channels/],
  partitions: [/^cluster (?:slots|shards|nodes)/, /^GET \/(?:cluster|metrics|dashboard)/],
};

/** The inputs that cost more than in Redis. `docs/internals/benchmarks.md` gives the reasons. */
const DEARER: Allowances = {
  keys: [/^cluster (?:count|get)keysinslot/],
  members: [/^rename|^xgroup delconsumer/],
  consumers: [/^xinfo stream/],
  listeners: [/^pubsub numpat|^client unblock/],
  partitions: [
    /^(?:scan|keys|dbsize|randomkey|flushall|flushdb) /,
    /^(?:GET|DELETE) \/(?:keys|watch)\?|^POST \/txn: ranges/,
    /^(?:info|config|memory stats|wait|cluster (?:info|myid)|sentinel) ?/,
    /^GET \/health\/(?:ready|stoppable)|^POST \/cluster\/(?:revisions|.*abandon)/,
  ],
};

export function mayBeLinear(label: string, axis: Axis): boolean {
  return [...INHERENT[axis], ...DEARER[axis]].some((pattern) => pattern.test(label));
}

/** The inputs that return all of what grows, and the error of the documented limit that ends that. */
const LIMITED: readonly (readonly [input: RegExp, error: RegExp])[] = [
  [/^GET \/key\/%40/, /^409$/],
  [/\/changes\?after=1$/, /^410$/],
  [/^xinfo stream \S+ FULL/, /CPU limit/],
];

/** Returns the cost without its error, if the input is expected to meet that limit. */
export function acceptLimit(label: string, cost: Cost): Cost {
  const isExpected = LIMITED.some(([input, error]) =>
    input.test(label) && error.test(cost.error ?? "")
  );
  return isExpected ? { ...cost, error: undefined } : cost;
}

/**
 * Factor that a cost may gain beyond its complexity: from a deeper tree, cache misses and noise, or
 * because the keys of a request fall into more partitions.
 */
const SLACK = 3;
/** Size of a small log entry. A request that logs less has room up to this size. */
const LOGGED_BYTES_MIN = 512;

/** Returns what grows too fast among the costs at 1, 10 and 100 times the size, if anything does. */
export function findExcess(
  [small, medium, large]: readonly Cost[],
  isLinear: boolean,
): string | undefined {
  // A rejection costs little, so its cost proves nothing.
  if (
    small.error === undefined && medium.error !== undefined ||
    medium.error === undefined && large.error !== undefined
  ) return "rejected at a larger size";
  // The fixed part of a linear cost hides its growth at the smallest size. A flat cost can be
  // highest there, because a small collection is rewritten whole.
  const allow = (name: "cpuUs" | "loggedBytes") =>
    SLACK * (isLinear ? 10 * medium[name] : Math.min(small[name], medium[name]));
  if (large.loggedBytes > Math.max(allow("loggedBytes"), SLACK * LOGGED_BYTES_MIN)) {
    return "logged bytes";
  }
  return large.cpuUs > allow("cpuUs") ? "CPU time" : undefined;
}
