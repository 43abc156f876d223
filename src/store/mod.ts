// Public interface of the store, the replicated state machine of a data partition.

export * from "./types.ts";
export {
  decodeEnvelope,
  encodeChanges,
  encodeEnvelope,
  FINGERPRINT_SIZE_BYTES,
  isPrepare,
  isSettling,
  type PartHead,
  partHeadOf,
  stampEnvelope,
} from "./entries/envelope.ts";
export { OWNER_SIZE_BYTES } from "./owners.ts";
export { tableFullText } from "./idempotency_table.ts";
export { txnLimits } from "./commands/limits.ts";
export { attemptText } from "./txn/participant_state.ts";
export { heldWithoutRecord, recordRead } from "./commands/cached_result.ts";
export { mayGrow, maySpan, touchedBy } from "./commands/operations.ts";
export { UNSIGNED_64_TYPE } from "./commands/numbers.ts";
export { STAMP_LENGTH } from "./commands/operations/records.ts";
export { Overlay } from "./commands/overlay.ts";
export { runExtendedTxn } from "./commands/run_txn.ts";
export { imageChunks, ImageLoader } from "./snapshot_codec.ts";
export {
  contentLength,
  contentOf,
  keptRecord,
  ReceivedRecord,
  recordSizeBytes,
  writeRecordValue,
} from "./records/record_page.ts";
export { stateHash, stateHashSteps } from "./state_hash.ts";
export { type HistoryBounds, type WatchPosition, WHOLE_REVISION } from "./watch_history.ts";
export {
  type DocumentEdits,
  editsOfDocument,
  hasKeyedItems,
  itemsAfter,
  scoreText,
} from "./collections/layouts.ts";
export { listsChangeIn } from "./collections/change.ts";
export { LongDraft, NewItem, scoreAt } from "./collections/edit_builder.ts";
export { type Lists, listsMadeBy, piecesOf } from "./collections/edits.ts";
export { DocumentRenderer } from "./collections/documents.ts";
export { plainRecord } from "./records/record_page.ts";
export { LongValues } from "./collections/collection_table.ts";
export type { ItemList } from "./collections/counted_btree.ts";
export { compareBytes, Item } from "./collections/btree_leaf.ts";
export {
  bytesOfId,
  bytesOfNumber,
  sizedText,
  StreamItemReader,
} from "./collections/stream_layout.ts";
export { readJointPage } from "./multi_partition_page.ts";
export { LOOK, type Page, pageAfter, type PageQuery } from "./scan_page.ts";
export {
  type CommandValue,
  commandValueLength,
  compressedBytes,
  copiedValue,
  isLong,
  LONG_MARK,
  type LongMark,
  plainLength,
  plainValue,
  readStoredBytes,
  readStoredValue,
  storedLength,
  type StoredValue,
  type WholeValue,
  wholeValue,
  writeStoredValue,
} from "./value.ts";
export { ChangeResults } from "./change_results.ts";
export {
  ChangeCursor,
  EntryGatherer,
  envelopesIn,
  isShared,
  mayShare,
  SHARED_CHANGES_MAX,
  SHARED_SIZE_BYTES_MAX,
} from "./entries/batched_entry.ts";
export type { StoreState } from "./state.ts";
export { Store } from "./store.ts";
export { StoreMachine } from "./store_machine.ts";
export { compareKeys } from "./tree.ts";
