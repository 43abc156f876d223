// The error for a transaction with too many elements. The parser and the schema both report it, and
// the parser must not load the schema.

import { TXN_REQUEST_COMPARES_MAX, TXN_REQUEST_OPERATIONS_MAX } from "../../base/limits.ts";

const group = (count: number) => String(count).replace(/\B(?=(\d{3})+$)/g, ",");

export function describeTxnLimits(): string {
  return `A transaction may have ${group(TXN_REQUEST_OPERATIONS_MAX)} operations in each branch, ` +
    `and ${group(TXN_REQUEST_COMPARES_MAX)} comparisons of keys: split it`;
}
