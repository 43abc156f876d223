// The axes along which `bench growth` enlarges a cluster, and the data that its inputs refer to.

import { FIXTURES as STALL_FIXTURES } from "../stalls/redis_inputs.ts";

/** The smallest size along each axis. */
export const BASE_SIZES = {
  keys: 2000,
  members: 500,
  consumers: 100,
  listeners: 20,
  partitions: 2,
} as const;
export const FACTORS: readonly number[] = [1, 10, 100];

export type Axis = keyof typeof BASE_SIZES;
export type Sizes = Readonly<Record<Axis, number>>;
export const AXES = Object.keys(BASE_SIZES) as readonly Axis[];

/** A template of `stalls/redis_inputs.ts`, and the number of repetitions with which it is sent. */
export type Step = readonly [template: string, count: number];

/** Number of pending entries that one request of a fixture reads. */
const READ_COUNT = 5000;

const collection = (name: string) => ({ members }: Sizes): Step[] => [
  [STALL_FIXTURES[name].load, members],
];

/** For each fixture, the steps that load it. `@` is its key. */
export const FIXTURES: Readonly<Record<string, (sizes: Sizes) => Step[]>> = {
  hash: collection("hash"),
  set: collection("set"),
  zset: collection("zset"),
  places: collection("places"),
  library: () => [[STALL_FIXTURES.library.load, 1]],
  list: collection("list"),
  stream: ({ members, consumers }) => [
    [STALL_FIXTURES.ids.load, members],
    ["XGROUP CREATE @ g 0 ; XGROUP CREATE @ p 0", 1],
    [`( XREADGROUP GROUP p c COUNT ${READ_COUNT} STREAMS @ > )`, Math.ceil(members / READ_COUNT)],
    ["( XGROUP CREATE @ g% 0 ; XGROUP CREATECONSUMER @ p c% )", consumers],
    ["( XGROUP CREATECONSUMER @ g0 c% )", consumers],
  ],
  keys: ({ keys }) => [[STALL_FIXTURES.keys.load, keys]],
  short: () => [["SADD @ [ m% ]", 10]],
  text: () => [["SET @ abcdefgh", 1]],
  number: () => [["SET @ 1", 1]],
  sketch: () => [["PFADD @ [ % ]", 100]],
};

/** The fixtures that stand in for those of `bench stalls`, whose values are huge. */
const STAND_INS: Readonly<Record<string, string>> = {
  fathash: "hash",
  fatset: "set",
  fatzset: "zset",
  fat: "list",
  ones: "list",
  ids: "stream",
  consumers: "stream",
  noise: "text",
  zeros: "text",
  lcs: "text",
  medium: "text",
  compressed: "text",
};

export function findStandIn(fixture: string): string {
  return STAND_INS[fixture] ?? fixture;
}

/** The requests that turn a Redis connection into a listener. `%` is its number. */
export const REDIS_LISTENERS: readonly string[] = [
  "SUBSCRIBE idle% ; PSUBSCRIBE idle%:* __keyspace@0__:idle%:*",
  "HELLO 3 ; CLIENT TRACKING on BCAST PREFIX idle%:",
  "BRPOP idle% 0",
];
