// Mutants that put back bugs which the simulator has found.

import { killedBy, type Mutant } from "../types.ts";

const transfer = killedBy("test/snapshot/transfer_test.ts");

export const REGRESSION_MUTANTS: readonly Mutant[] = [
  {
    name: "snapshot-offered-once",
    breaks: "a snapshot transfer survives a lost offer",
    recipe: transfer("unanswered"),
    file: "src/snapshot/sender.ts",
    target: "const OFFER_INTERVAL_MS = 1000;",
    replacement: "const OFFER_INTERVAL_MS = Infinity;",
  },
  {
    name: "replaced-transfer-not-rejected",
    breaks: "the sender of a replaced transfer does not wait for its timeout",
    recipe: transfer("supersedes"),
    file: "src/snapshot/receiver.ts",
    target: "earlier.from !== from || earlier.offer.transfer !== transfer",
    replacement: "earlier.from !== from && earlier.offer.transfer !== transfer",
  },
  {
    name: "contended-read-falls-back-too-late",
    breaks: "a contended cross-partition read has time for its locking fallback",
    recipe: killedBy("test/node/txn/optimistic_read_test.ts")("slow"),
    file: "src/node/txn/optimistic_read.ts",
    target: "rest().timeoutMs < options.timeoutMs / 2) break;",
    replacement: "rest().timeoutMs < 0) break;",
  },
  {
    name: "stale-read-sees-a-locked-key-expire",
    breaks: "locked-keys-do-not-expire",
    recipe: killedBy("test/store/participant_test.ts")("expired"),
    file: "src/store/reads.ts",
    target: "isLockedBefore(record.key, record.expiresAtMs!);",
    replacement: "isLockedBefore(record.key, -Infinity);",
  },
  {
    name: "handshake-waits-for-a-machine-without-power",
    breaks: "a node links to peers whose machines lost power during a handshake",
    recipe: killedBy("test/transport/transport_test.ts")("power"),
    file: "src/transport/outbound_link.ts",
    target: "if (this.#attempting !== attempting) return;",
    replacement: "if (this.#attempting !== undefined) return;",
  },
  {
    name: "transaction-spends-its-time-on-a-barrier",
    breaks: "a transaction waits for a long write barrier instead of using up its time",
    theme: "spread-transactions",
    file: "src/node/txn/txn_coordinator.ts",
    target: "if (call.reservationId === undefined) await this.#attempts.awaitBarriers(",
    replacement: "if (deadlineMs < 0) await this.#attempts.awaitBarriers(",
  },
  {
    name: "reservation-leaves-no-time-for-a-retry",
    breaks: "a reservation at a hung node leaves time for a retry",
    recipe: killedBy("test/client/calls/sender_test.ts")("reservation"),
    file: "src/client/calls/sender.ts",
    target: "const WAIT_SHARE_MAX = 0.75;",
    replacement: "const WAIT_SHARE_MAX = 1;",
  },
  {
    name: "restart-keeps-orphaned-snapshots",
    breaks: "a node's files are bounded by its live data",
    recipe: killedBy("test/sim/scenarios/cluster/moves_test.ts")("orphaned"),
    file: "src/node/hosting/replica_manager.ts",
    target: "if (!hosted.has(partition)) this.#deps.store.removeGroup(partition);",
    replacement: "if (!hosted.has(partition)) this.#deps.store.removeParts(partition);",
  },
  {
    name: "full-tiered-follower-stops-its-partitions",
    breaks: "one full disk is no worse than one dead node",
    recipe: killedBy("test/sim/scenarios/storage/tiered_full_disk_test.ts")("tiered"),
    file: "src/node/pressure/disk_admission.ts",
    target: "hasFollowerAtReserve(partition, shortage.shortMembers)",
    replacement: "hasFollowerAtReserve(partition, new Set())",
  },
  {
    name: "slow-node-is-never-noticed",
    breaks: "a slow node hands over its leaderships",
    recipe: killedBy("test/sim/scenarios/cluster/cpu_pressure_test.ts")("little"),
    file: "src/node/admission/slow_cpu_detector.ts",
    target: "this.#updatedMs < this.#slowUntilMs",
    replacement: "this.#updatedMs < Math.min(0, this.#slowUntilMs)",
  },
  {
    name: "participant-drops-some-commits",
    breaks: "transactions are atomic",
    theme: "overload",
    file: "src/store/txn/participant.ts",
    target: "if (prepared === undefined || !commits) return",
    replacement: "if (prepared === undefined || !commits || state.timeMs % 100 === 0) return",
  },
  {
    name: "gossip-suspects-healthy-members",
    breaks: "a healed cluster suspects nobody",
    theme: "sleeping-groups",
    file: "src/gossip/gossip.ts",
    target: "if (this.#probe?.sequence !== sequence) return;",
    replacement: "if (this.#probe?.sequence !== sequence || sequence % 3 === 0) return;",
  },
];
