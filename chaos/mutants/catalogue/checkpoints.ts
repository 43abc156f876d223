// Mutants of checkpoints, their recovery, and the prefetch of cold values before apply.

import { killedBy, type Mutant } from "../types.ts";

const tieringTest = killedBy("test/sim/scenarios/storage/tiering_long_test.ts");

export const CHECKPOINT_MUTANTS: readonly Mutant[] = [
  {
    name: "checkpoint-before-its-values-are-durable",
    breaks: "value files are synced before the checkpoint that names them",
    recipe: tieringTest("survives"),
    file: "src/replica/snapshotting.ts",
    target: "      if (checkpoint !== undefined) await tier!.sync();\n",
    replacement: "",
  },
  {
    name: "value-files-deleted-before-the-log-record",
    breaks: "value files are deleted only after the log names a checkpoint without them",
    recipe: tieringTest("survives"),
    file: "src/replica/snapshotting.ts",
    target: "    log.snapshotTaken(point, () => {\n",
    replacement: `    tier?.snapshotDurable(checkpoint?.files ?? NO_FILES);
    log.snapshotTaken(point, () => {
`,
  },
  {
    name: "idle-partition-never-checkpoints",
    breaks: "a checkpoint may replace a file of the same index",
    recipe: tieringTest("idle"),
    file: "src/replica/snapshotting.ts",
    target: " && !rewrites) return;",
    replacement: ") return;",
  },
  {
    name: "unnamed-checkpoint-survives-recovery",
    breaks: "recovery trusts only the checkpoint that the log names",
    recipe: tieringTest("survives"),
    file: "src/node/hosting/replica_factory.ts",
    target: "store.removeLeftovers(partition, recovered.snapshot.index);",
    replacement: "if (partition < 0) store.removeLeftovers(partition, recovered.snapshot.index);",
  },
  {
    name: "value-files-deleted-without-a-readable-checkpoint",
    breaks: "recovery deletes value files only after it has verified the checkpoint",
    recipe: tieringTest("unnamed"),
    file: "src/node/hosting/replica_factory.ts",
    target: "if (whole && !isImage) tier.recoverFiles();",
    replacement: "if (!isImage) tier.recoverFiles();",
  },
  {
    name: "values-not-checked-after-the-wait",
    breaks: "the step that applies an entry checks that its values are in memory",
    recipe: tieringTest("evicted"),
    file: "src/node/hosting/tiering/apply_prefetcher.ts",
    target: "return this.#fetchAgain(needed);",
    replacement: "return needed.length < 0 ? this.#fetchAgain(needed) : undefined;",
  },
  {
    name: "stuck-follower-takes-every-append",
    breaks: "the entries that wait to be applied are bounded",
    recipe: tieringTest("stuck"),
    file: "src/replica/replica.ts",
    target: "heldBytes > UNAPPLIED_SIZE_BYTES_MAX;",
    replacement: "heldBytes > UNAPPLIED_SIZE_BYTES_MAX * 1e6;",
  },
  {
    name: "checkpoint-sent-to-a-follower",
    breaks: "only self-contained snapshots are sent",
    recipe: killedBy("test/snapshot/transfer_test.ts")("checkpoint"),
    file: "src/snapshot/pieces.ts",
    target: 'if (reader.header.kind === "image") return reader;',
    replacement: "if (reader.header.sizeBytes > 0) return reader;",
  },
];
