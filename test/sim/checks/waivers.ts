// Every case in which the simulator skips or loosens a check. A run counts each use (`tally.ts`).
//
// A waiver quotes the sentence of `guarantees.md` or `rare-cases.md` in `docs/reference` that allows
// it, and a test finds the sentence there. When the product loses an exception, its waiver must
// therefore go too.

/** The exceptions that the product documents, each with its sentence. */
export const WAIVERS = {
  "a deadline of a request that a disturbance has delayed":
    "waits for one failover, or for up to 5 s if a disk has stalled.",
  "progress of a partition whose majority is lost":
    "A partition without a majority returns 503 or 504 until the majority is back.",
  "repair without a third host":
    "A partition has fewer voters than the replication factor while too few nodes or hosts are alive.",
  "a deadline after all clocks have jumped":
    "deadlines and delayed messages are early by up to the size of the jump.",
  "a late deadline beside a wrong clock": "late by at most the error of the wrong clock",
  "expiry beside two wrong clocks": "One wrong clock does not make a key [expire](#clocks) early",
  "a reader whose history has been dropped":
    "A watch that [may have missed a change](http/watches.md#resuming) gets 410.",
  "an UNKNOWN that the Redis page lists":
    "Another node's failure causes `UNKNOWN` only in [a few cases]",
  // An expiry changes a watched key, as in Redis.
  "an EXEC that aborts while keys expire": "A key expires on all replicas.",
  "the TTL of a copy whose requests were delayed":
    "A _TTL_ is a duration, which starts between the request and its response.",
  // The operator has chosen these replicas, so the planner is not to blame for their loss.
  "harm by a move that an operator has ordered":
    "**A partition is available while a majority of its replicas is,**",
  "repair of a node whose disk is too small":
    "a full disk, full memory and invalid requests cause [errors](limits.md)",
  // Such a script conflicts with every write, which would wait for it in Redis too.
  "a bystander beside a script that reserves all keys":
    "**Strictly serializable** and atomic, with [a few exceptions]",
} as const;

/** The gaps that no guarantee allows, each with its cause. They should all be closed eventually. */
export const GAPS = {
  "a history that the search has not decided": "The checker reaches its step limit.",
  "the gauges of retries beside a permanent fault": "Those gauges do not tell groups apart.",
  "a scene that never reached its state": "The workload does not try again.",
  "a cache rule that a restarted node lacks": "The node rejects writes instead of evicting.",
} as const;

export type Waiver = keyof typeof WAIVERS | keyof typeof GAPS;
