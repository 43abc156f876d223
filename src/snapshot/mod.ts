// Raft snapshot files and their transfer between nodes. Start with `store.ts`. The byte layout is
// in `format.ts`.

export { Semaphore } from "./semaphore.ts";
export * from "./types.ts";
export { findSnapshotFile, SnapshotStore } from "./store.ts";
export { SnapshotStream } from "./stream.ts";
export { type OfferVerdict, SnapshotReceiver } from "./receiver.ts";
export type { ChunkConsumer } from "./sinks.ts";
export { type SendOutcome, SnapshotSender } from "./sender.ts";
export type { ToReceiver, ToSender, TransferMessage } from "./transfer.ts";
export { decodeTransferMessage, encodeTransferMessage } from "./transfer_codec.ts";
