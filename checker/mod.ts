// Public API of knossos-ts, a checker for linearizability and transactional consistency.

export {
  type EventType,
  type FailMeaning,
  HistoryError,
  type HistoryEvent,
  isKnown,
  type Json,
  type NilMeaning,
  type Operation,
  type PartitionKey,
  type ProcessId,
} from "./history/types.ts";
export { escapeControls } from "./escape.ts";
export { OperationBuilder, operationsFrom, validateOperations } from "./history/operations.ts";
export {
  detectFormat,
  type Format,
  FORMATS,
  HistoryReader,
  type ParsedHistory,
  parseHistory,
  type ParseOptions,
} from "./history/parse.ts";
export {
  type AnyModel,
  type AnyNondeterministicModel,
  type BrokenInvariant,
  determinize,
  type Model,
  type NondeterministicModel,
  type RegisterAccess,
} from "./models/model.ts";
export {
  MODEL_NAMES,
  modelNamed,
  type ModelReference,
  parseLooseJson,
  parseModelReference,
} from "./models/registry.ts";
export { type CellName, type CellsSpec, overCells } from "./models/independent_cells.ts";
export { appendKv, appendKvWhole } from "./models/append_kv.ts";
export { fifoQueue, mutex } from "./models/collections.ts";
export { set } from "./models/set.ts";
export { bank, counter, totalQueue } from "./models/aggregate_checkers.ts";
export { kv, type KvInput, type KvOperation, type KvOutput } from "./models/kv.ts";
export {
  kvTxn,
  type KvTxnOperation,
  type TxnCompare,
  type TxnInput,
  type TxnOutput,
  type TxnStep,
  type TxnStepResult,
} from "./models/kv_txn.ts";
export { multiRegister } from "./models/multi_register.ts";
export { casRegister, register } from "./models/register.ts";
export { check, type CheckOptions, type Progress } from "./check.ts";
export {
  findFlaw,
  findFlaw as verifyLinearization,
  type Flaw,
  type Flaw as Violation,
} from "./search/verify.ts";
export { describeOperation } from "./verdict/explain.ts";
export type {
  Counterexample,
  Method,
  PartitionVerdict,
  Verdict,
  VerdictKind,
} from "./verdict/types.ts";
export { checkParallel, type ParallelOptions } from "./workers/parallel.ts";
export type {
  AnyModelReference,
  ModuleModelReference,
  WorkerHandle,
  WorkerRequest,
  WorkerResponse,
} from "./workers/protocol.ts";
export { spawnWorker } from "./workers/spawn.ts";
export { type PageOptions, renderPage } from "./html/page.ts";
export {
  checkWatch,
  type WatchedEvent,
  type WatchedWrite,
  type WatchFlaw,
  type WatchFlaw as WatchViolation,
  type WatchFlawKind,
  type WatchOptions,
  type WatchPosition,
  type WatchSession,
} from "./watch/check.ts";
export {
  findRegisterAnomalies,
  REGISTER_ANOMALY_TYPES,
  type RegisterAnomaly,
} from "./verdict/register_anomalies.ts";
export { drawCycle, PICTURE_STYLE as CYCLE_STYLE } from "./transactions/cycle_svg.ts";
export { describeSteps } from "./transactions/format.ts";
export {
  checkWorkload,
  type CounterexampleCalls,
  type HistoryEntry,
  parseViolations,
  resolveWorkloadModel,
  type WorkloadChecks,
  type WorkloadModel,
  type WorkloadVerdict,
  type WorkloadViolation,
} from "./workload.ts";
export { checkApplied } from "./applied_order.ts";
export {
  type Anomaly,
  ANOMALY_TYPES,
  type AnomalyType,
  checkTransactions,
  CONSISTENCY_MODELS,
  type ConsistencyModel,
  consistencyNamed,
  type CycleType,
  type Dependency,
  forbids,
  type Remark,
  type Step,
  type ToldTransaction,
  type ToldTransaction as TransactionSummary,
  TRANSACTION_MODELS,
  type TransactionEvent,
  type TransactionInput,
  type TransactionModel,
  type TransactionOptions,
  type TransactionVerdict,
  VERSION_ORDERS,
  type VersionOrder,
} from "./transactions/mod.ts";
