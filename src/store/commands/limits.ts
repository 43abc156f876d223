// Builds the limits that a node writes into the log entry of an extended transaction. They travel
// in the entry so that all replicas enforce the same values (invariant: deterministic-apply).

import {
  TXN_KEPT_SIZE_BYTES_MAX,
  TXN_RANGE_KEYS_MAX,
  TXN_RESPONSE_SIZE_BYTES_MAX,
  TXN_WORK_SIZE_BYTES_MAX,
  VALUE_SIZE_BYTES_MAX_DEFAULT,
} from "../../base/limits.ts";
import type { TxnLimits } from "../types.ts";

/** Returns the limits for a node whose maximum value size is `valueSizeBytesMax`. */
export function txnLimits(valueSizeBytesMax: number = VALUE_SIZE_BYTES_MAX_DEFAULT): TxnLimits {
  return {
    valueSizeBytesMax,
    rangeKeysMax: TXN_RANGE_KEYS_MAX,
    workSizeBytesMax: TXN_WORK_SIZE_BYTES_MAX,
    answerSizeBytesMax: TXN_RESPONSE_SIZE_BYTES_MAX,
    keptSizeBytesMax: TXN_KEPT_SIZE_BYTES_MAX,
  };
}
