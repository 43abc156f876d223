// The node's write-ahead log (WAL). Start with `wal.ts`. The byte layouts are in `format.ts`.

export * from "./types.ts";
export * from "./disk_state.ts";
export { hasLog } from "./open_log.ts";
export type { ReplicaSpace } from "./space_count.ts";
export type { SpaceLedger } from "./space_ledger.ts";
export {
  awaitsCompaction,
  findReceiverReserveBytes,
  fitsCatchUp,
  fitsCompactions,
  fitsEviction,
  holdsBacklog,
} from "./space_rules.ts";
export { SLOW_SYNC_MS } from "./slow_disk_detector.ts";
export { Wal, type WalOptions } from "./wal.ts";
