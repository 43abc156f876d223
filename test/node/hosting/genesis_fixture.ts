// The genesis record of a cluster with one node and two data partitions.

import { NEWEST_LEVEL } from "../../../src/base/levels.ts";

export const OWN_ID = "a".repeat(32);
export const GENESIS = {
  level: NEWEST_LEVEL,
  clusterId: "c".repeat(32),
  replication: 1,
  partitionCount: 2,
  members: [{ nodeId: OWN_ID, name: "a", http: "a:1", peer: "a:2" }],
};
