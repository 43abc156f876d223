// Encodes one partition of a history as integer arrays for the search. Operations with a known
// outcome are sorted by call, and their calls and returns form one list of entries. Operations of
// unknown outcome are called optional and are stored separately.

import { isKnown, type Operation } from "../history/types.ts";
import type { AnyModel } from "../models/model.ts";
import { classify } from "./states.ts";

/**
 * An encoded partition. Entries are numbered from 1 in recorded order, and entry 0 is the list's
 * sentinel. At equal positions, calls precede returns, which makes those operations concurrent.
 */
export interface EncodedHistory {
  /** The original model, or its `narrowed` form for these operations. */
  readonly model: AnyModel;
  /**
   * Known operations by call, then optional operations by call. The per-operation arrays use these
   * indexes.
   */
  readonly operations: readonly Operation[];
  /** Index of each operation in the full history. */
  readonly ids: Int32Array;
  readonly knownCount: number;
  readonly classOf: Int32Array;
  readonly classes: readonly Operation[];
  /** Flag per operation: 1 if it may be linearized as soon as it leaves the state unchanged. */
  readonly early: Uint8Array;
  /** `Model.order` of each known operation, or NaN. Undefined if the model has no `order`. */
  readonly priority: Float64Array | undefined;
  readonly callEntry: Int32Array;
  readonly returnEntry: Int32Array;
  /** Operation of each entry: its index for a call, or `-index - 1` for a return. */
  readonly entries: Int32Array;
  /** Number of calls before each entry. */
  readonly callsBefore: Int32Array;
  /** Number of entries before the call of each optional operation. */
  readonly availableAfter: Int32Array;
  /** Number of optional operations that were dropped as irrelevant. */
  readonly droppedCount: number;
}

/** Average number of moves per operation at which insertion sort falls back to a general sort. */
const MOVES_MAX = 32;

export interface ProblemOptions {
  /** Whether to retain irrelevant operations of unknown outcome. */
  readonly keepIrrelevant?: boolean;
  /** Whether to skip `Model.narrowed`, so that states can be displayed in the model's own terms. */
  readonly ownStates?: boolean;
}

export function encodeHistory(
  model: AnyModel,
  operations: readonly Operation[],
  ids: Int32Array,
  options: ProblemOptions = {},
): EncodedHistory {
  const dropped = options.keepIrrelevant ? new Set<number>() : findIrrelevant(model, operations);
  const byCall: number[] = [];
  const optional: number[] = [];
  for (let i = 0; i < operations.length; i++) {
    if (isKnown(operations[i]!)) byCall.push(i);
    else if (!dropped.has(i)) optional.push(i);
  }
  const callOrder = (a: number, b: number) => operations[a]!.call - operations[b]!.call || a - b;
  if (!isSorted(byCall, operations)) byCall.sort(callOrder);
  if (!isSorted(optional, operations)) optional.sort(callOrder);
  const knownCount = byCall.length;
  const order = byCall.concat(optional);
  const sorted = order.map((i) => operations[i]!);
  const searched = options.ownStates ? model : model.narrowed?.(sorted) ?? model;
  const { classOf, classes } = classify(searched, blurred(model, operations, order, sorted));
  return {
    model: searched,
    operations: sorted,
    ids: idsOf(ids, order),
    knownCount,
    classOf,
    classes,
    early: computeEarlyFlags(searched, sorted),
    priority: computePriorities(model, sorted, knownCount),
    ...buildEntries(sorted, knownCount),
    droppedCount: dropped.size,
  };
}

function idsOf(ids: Int32Array, order: readonly number[]): Int32Array {
  const result = new Int32Array(order.length);
  for (let i = 0; i < order.length; i++) result[i] = ids[order[i]!]!;
  return result;
}

/**
 * Returns the operations of unknown outcome that can be dropped: observers and `Model.irrelevant`.
 */
function findIrrelevant(model: AnyModel, operations: readonly Operation[]): Set<number> {
  const dropped = new Set<number>();
  let unknown = false;
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i]!;
    if (isKnown(operation)) continue;
    unknown = true;
    if (model.observes?.(operation)) dropped.add(i);
  }
  if (unknown) { for (const i of model.irrelevant?.(operations) ?? []) dropped.add(i); }
  return dropped;
}

/** Returns the sorted operations with the replacements from `Model.blur` applied. */
function blurred(
  model: AnyModel,
  operations: readonly Operation[],
  order: readonly number[],
  sorted: readonly Operation[],
): readonly Operation[] {
  const replacements = model.blur?.(operations);
  if (replacements === undefined || replacements.size === 0) return sorted;
  return order.map((i) => replacements.get(i) ?? operations[i]!);
}

function isSorted(order: readonly number[], operations: readonly Operation[]): boolean {
  for (let i = 1; i < order.length; i++) {
    if (operations[order[i - 1]!]!.call > operations[order[i]!]!.call) return false;
  }
  return true;
}

function computeEarlyFlags(model: AnyModel, sorted: readonly Operation[]): Uint8Array {
  const early = new Uint8Array(sorted.length);
  if (model.early === undefined && model.observes === undefined) return early;
  for (let i = 0; i < sorted.length; i++) {
    early[i] = (model.early?.(sorted[i]!) ?? model.observes?.(sorted[i]!)) ? 1 : 0;
  }
  return early;
}

function computePriorities(
  model: AnyModel,
  sorted: readonly Operation[],
  knownCount: number,
): Float64Array | undefined {
  if (model.order === undefined) return undefined;
  const priority = new Float64Array(knownCount).fill(NaN);
  for (let i = 0; i < knownCount; i++) priority[i] = model.order(sorted[i]!) ?? NaN;
  return priority;
}

function buildEntries(sorted: readonly Operation[], knownCount: number) {
  const byReturn = returnOrder(sorted, knownCount);
  const count = 2 * knownCount + 1;
  const entries = new Int32Array(count);
  const callsBefore = new Int32Array(count + 1);
  const callEntry = new Int32Array(knownCount);
  const returnEntry = new Int32Array(knownCount);
  const availableAfter = new Int32Array(sorted.length - knownCount);
  let calls = 0;
  let returns = 0;
  let optional = 0;
  for (let entry = 1; entry < count; entry++) {
    callsBefore[entry] = calls;
    const returnAt = sorted[byReturn[returns]!]!.return!;
    const callAt = calls < knownCount ? sorted[calls]!.call : Infinity;
    const isCall = callAt <= returnAt;
    const position = isCall ? callAt : returnAt;
    // A call at the same position as a return is concurrent with it.
    while (optional < availableAfter.length) {
      const call = sorted[knownCount + optional]!.call;
      if (call > position) break;
      availableAfter[optional++] = entry - 1;
    }
    if (isCall) {
      callEntry[calls] = entry;
      entries[entry] = calls++;
    } else {
      const operation = byReturn[returns++]!;
      returnEntry[operation] = entry;
      entries[entry] = -operation - 1;
    }
  }
  callsBefore[count] = calls;
  while (optional < availableAfter.length) availableAfter[optional++] = count - 1;
  return { entries, callsBefore, callEntry, returnEntry, availableAfter };
}

/**
 * Sorts the known operations by return. Uses insertion sort, because they are usually almost
 * sorted.
 */
function returnOrder(sorted: readonly Operation[], knownCount: number): ArrayLike<number> {
  const order = new Int32Array(knownCount);
  let movesLeft = MOVES_MAX * knownCount;
  for (let i = 0; i < knownCount; i++) {
    const end = sorted[i]!.return!;
    let at = i;
    while (at > 0 && sorted[order[at - 1]!]!.return! > end) {
      order[at] = order[at - 1]!;
      at--;
    }
    order[at] = i;
    movesLeft -= i - at;
    if (movesLeft < 0) {
      for (let k = 0; k < knownCount; k++) order[k] = k;
      return order.sort((a, b) => sorted[a]!.return! - sorted[b]!.return! || a - b);
    }
  }
  return order;
}
