// Decides whether a leader may propose a write, from the state of the disks and of the memory.

import { decodeEnvelope } from "../../store/mod.ts";
import type { Wal } from "../../wal/mod.ts";
import type { ReplicaManager } from "../hosting/replica_manager.ts";
import type { WriteCheck } from "../serving/write_pipeline.ts";
import type { MemoryGuard } from "./memory_guard.ts";

interface WriteAdmissionDeps {
  readonly wal: Pick<Wal, "isExhausted">;
  readonly hosting: Pick<ReplicaManager, "data">;
  readonly memory: Pick<MemoryGuard, "checkAdmission">;
  readonly checkDisk: WriteCheck;
}

export function createWriteCheck(
  { wal, hosting, memory, checkDisk }: WriteAdmissionDeps,
): WriteCheck {
  return (partition, envelope) => {
    const rejection = checkDisk(partition, envelope) ?? memory.checkAdmission(partition, envelope);
    if (rejection === undefined || wal.isExhausted) return rejection;
    // The retry of an applied write stores nothing, and its sender needs the result.
    const isReplay = hosting.data(partition)?.data.store.hasApplied(decodeEnvelope(envelope));
    return isReplay ? undefined : rejection;
  };
}
