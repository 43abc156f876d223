// The growth that each input may have, and the verdict on its measured costs.

import type { Axis } from "./axes.ts";

/** What one request has cost all nodes together. */
export interface Cost {
  readonly cpuUs: number;
  readonly loggedBytes: number;
}

/** The inputs whose cost may be linear in the size along an axis. All others must stay flat. */
type Allowances = Readonly<Record<Axis, readonly RegExp[]>>;

/** Redis documents these commands as linear, and these routes return or remove what grows. */
const INHERENT: Allowances = {
  keys: [/^(?:keys|flushall|flushdb) /, /^(?:GET|DELETE) \/keys\?/, /\/hash$|\/copy$/],
  members: [
    /^(?:hgetall|hkeys|hvals|smembers|copy|del|flushall|flushdb) |SMEMBERS @set/,
    /^(?:lindex|lset|linsert|lrem|lpos|sort|sort_ro) @(?:list|set)|^ltrim @list 1 1/,
    /^[sz](?:union|diff)\w* .*@z?set|^[sz]inter\w* .*@z?set @z?set/,
    /^z\w*rangebylex |^x(?:add|trim) @stream MAXLEN|^xgroup destroy/,
    /^(?:GET|DELETE) \/key\/%40\w+$|gets of a structure|^GET \/keys\?limit|\/hash$|\/copy$/,
  ],
  consumers: [/^xinfo (?:consumers|groups|stream .*FULL)|^xgroup destroy|gets of a structure/],
  listeners: [/^client (?:list|kill)|^pubsub (?:shard)?channels/],
  partitions: [/^cluster (?:slots|shards|nodes)/, /^GET \/(?:cluster|metrics|dashboard)/],
};

/** The inputs that are dearer than in Redis. `docs/reference/limits.md` gives the reasons. */
const DEARER: Allowances = {
  keys: [],
  members: [],
  consumers: [],
  listeners: [],
  partitions: [],
};

export function mayBeLinear(label: string, axis: Axis): boolean {
  return [...INHERENT[axis], ...DEARER[axis]].some((pattern) => pattern.test(label));
}

/** Factor that a flat cost may gain from a deeper tree, cache misses and noise. */
const CPU_SLACK = 3;
/** The same for logged bytes, which grow only by the lengths of numbers. */
const BYTES_SLACK = 1.5;
/** Size that a request may log although it logged nothing at a smaller size. */
const LOGGED_BYTES_MIN = 256;

/** Returns what grows too fast among the costs at 1, 10 and 100 times the size, if anything does. */
export function findExcess(costs: readonly Cost[], isLinear: boolean): string | undefined {
  // The fixed part of a cost hides its growth at the smallest size.
  const [base, factor] = isLinear ? [costs[1], 10] : [costs[0], 1];
  const { cpuUs, loggedBytes } = costs[2];
  if (loggedBytes > BYTES_SLACK * factor * Math.max(LOGGED_BYTES_MIN, base.loggedBytes)) {
    return "logged bytes";
  }
  return cpuUs > CPU_SLACK * factor * base.cpuUs ? "CPU time" : undefined;
}
