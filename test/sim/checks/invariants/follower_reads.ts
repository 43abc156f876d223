// Checks that a follower serves a linearizable read only from a state that holds every entry which
// was committed when the read began (invariant: follower-reads).

import { FollowerReads } from "../../../../src/node/routing/follower_reads.ts";
import type { DataPartition } from "../../../../src/node/serving/data_partition.ts";
import type { ReadScope } from "../../../../src/node/serving/read_scope.ts";
import { describeReplica, type Watched } from "./facts.ts";
import { Violation } from "./violation.ts";

const WATCHED = new WeakMap<DataPartition, Watched>();
/** The group's commit index at the time at which each read began. */
const BEGUN = new WeakMap<ReadScope, number>();
/** The index that the follower read which is running now must see. */
let runningIndex: number | undefined;

/** Records the commit index whenever a follower considers a read, which is its first step. */
export function tapFollowerReads(watched: Watched, data: DataPartition): void {
  WATCHED.set(data, watched);
  const isAtHand = data.reads.isAtHand.bind(data.reads);
  data.reads.isAtHand = (scope) => {
    BEGUN.set(scope, watched.facts.committedIndex);
    return isAtHand(scope);
  };
}

/** Returns the index that a confirmed read must see. Without a recorded beginning, it begins now. */
export function getFollowerReadIndex({ facts }: Watched): number {
  return runningIndex ?? facts.committedIndex;
}

// A node does not expose its instance, so the class is wrapped. Unwatched replicas are not checked.
const { tryRead } = FollowerReads.prototype;
FollowerReads.prototype.tryRead = function (this: FollowerReads, partition, read, ...rest) {
  const run: typeof read.run = (data, deadlineMs, done) => {
    const watched = WATCHED.get(data);
    if (watched === undefined) return read.run(data, deadlineMs, done);
    runningIndex = begunIndex ?? watched.facts.committedIndex;
    const { appliedIndex } = data.replica;
    if (appliedIndex < runningIndex) {
      const message = `${describeReplica(watched)} served a follower read at index ` +
        `${appliedIndex}, but ${runningIndex} was committed before it began`;
      watched.report(new Violation("a read sees what was committed before it", message));
    }
    read.run(data, deadlineMs, done);
    runningIndex = undefined;
  };
  const result = tryRead.call(this, partition, { ...read, run } as never, ...rest);
  const begunIndex = BEGUN.get(read.scope);
  return result;
} as typeof tryRead;
