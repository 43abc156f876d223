// Injects overload. For a while, all replicas of one partition reject proposals, as a leader with a
// backlog does. The other partitions keep working, so a request to several partitions is applied in
// part. Other faults rarely cause that, because a node waits for a missing leader.

import type { PartitionId } from "../../../../src/base/ids.ts";
import { rejectProposal } from "../../../../src/replica/proposals.ts";
import type { Replica } from "../../../../src/replica/replica.ts";

export function rejectWhileOverloaded(
  replica: Replica,
  isOverloaded: (partition: PartitionId) => boolean,
): void {
  const rejects = () => replica.isLeader && isOverloaded(replica.group);
  const propose = replica.propose.bind(replica);
  const proposeMany = replica.proposeMany.bind(replica);
  replica.propose = (data, deadlineMs, done, shares) => {
    if (rejects()) done({ kind: "none", reason: "overloaded" });
    else propose(data, deadlineMs, done, shares);
  };
  replica.proposeMany = (proposal) => {
    if (rejects()) rejectProposal(proposal, "overloaded");
    else proposeMany(proposal);
  };
}
