// Mutants of the repair of values from peers, the disk reserve and the tiering mark.

import { killedBy, type Mutant } from "../types.ts";

const repairTest = killedBy("test/sim/scenarios/storage/tiering_repair_long_test.ts");
const limitsTest = killedBy("test/sim/scenarios/storage/tiering_limits_long_test.ts");
const storeTest = killedBy("test/store/cold/tiering_long_test.ts");

export const REPAIR_MUTANTS: readonly Mutant[] = [
  {
    name: "peer-supplies-a-later-revision",
    breaks: "a repair restores the bytes of the damaged revision",
    recipe: repairTest("requested"),
    file: "src/store/cold/value_reads.ts",
    target: "if (record?.revision !== revision) return undefined;",
    replacement: "if (record === undefined || record.revision < revision) return undefined;",
  },
  {
    name: "peer-supplies-its-damaged-copy",
    breaks: "a replica verifies a value before it supplies it",
    recipe: repairTest("everywhere"),
    file: "src/values/reader.ts",
    target: "const copy = verifyEntry(entry, 0, value);",
    replacement: "const copy = entry.subarray(entry.length - value.length);",
  },
  {
    name: "repair-response-not-checked",
    breaks: "a value from a peer is checked against its checksum",
    recipe: repairTest("response"),
    file: "src/node/peer/value_codec.ts",
    target: "checksum === computeChecksum(query, value) ?",
    replacement: "checksum === computeChecksum(query, value) || value.length > 0 ?",
  },
  {
    name: "unreachable-peer-means-lost",
    breaks: "apply waits for an unreachable peer before it gives up a value",
    recipe: repairTest("unreachable"),
    file: "src/node/hosting/tiering/peer_repair.ts",
    target: '      if (value === "unavailable") result = value;\n',
    replacement: "      result = undefined;\n",
  },
  {
    name: "sole-replica-proposes-unverified",
    breaks: "a sole replica commits no entry that needs a damaged value",
    recipe: repairTest("refuses"),
    file: "src/node/serving/write_pipeline.ts",
    target: "confState.voters.length === 1)",
    replacement: "confState.voters.length === 0)",
  },
  {
    name: "eviction-uses-the-reserve",
    breaks: "eviction leaves the disk space that deletes need",
    recipe: limitsTest("expiry"),
    file: "src/node/hosting/tiering/disk_reserve.ts",
    target: "    return fitsEviction(this.#deps.space);\n",
    replacement: "    return true;\n",
  },
  {
    name: "full-disk-rejects-deletes",
    breaks: "a full disk admits the writes that free it",
    recipe: limitsTest("recover"),
    file: "src/node/disk/disk_admission.ts",
    target: 'if (!mayGrow(command)) return "deletes";',
    replacement: 'if (!mayGrow(command)) return command.kind === "delete" ? "grows" : "deletes";',
  },
  {
    name: "snapshot-forgets-the-tiering-mark",
    breaks: "all replicas agree on whether value reads are limited",
    recipe: storeTest("mark"),
    file: "src/store/snapshot_decoder.ts",
    target: "this.#isTiered = mark === 1;",
    replacement: "this.#isTiered = false;",
  },
];
