// Model of single-key operations on a key-value store with revisions, such as Pontoon's HTTP API or
// etcd. It is partitioned by key. Every change to a key, including deletion, increases its
// revision, possibly by more than one.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import type { Model } from "./model.ts";
import { badFunction, equalValues, fieldsOf, show, UNSEEN, valueKey } from "./values.ts";

/** A request on a single key. */
export interface KvInput {
  /**
   * Operation type. `cas` is a put that requires `ifMatch`. `touch` resets the TTL of an existing
   * key, which changes its revision but not its value.
   */
  readonly f: "get" | "put" | "delete" | "cas" | "touch";
  readonly key: Json;
  readonly value?: Json;
  /** Precondition `If-Match: "N"` (the key has that revision) or `If-Match: *` (the key exists). */
  readonly ifMatch?: number | "*";
  /** Precondition `If-None-Match: *` (the key does not exist). */
  readonly ifNoneMatch?: true | "*";
  /** TTL in any unit. If it is set, the model allows the key to expire at any later time. */
  readonly ttl?: Json;
}

/**
 * A definite HTTP response. Omitted fields are not checked.
 *
 * - get: 200 with the value and revision; 304 with the revision; 404.
 * - put, cas: 201 (created) or 200 (replaced) with the new revision; 412.
 * - delete: 200 with the revision of the deletion; 404; 412.
 * - touch: 200 with the new revision; 404; 412.
 *
 * With status 412, `revision` is the current revision, or 0 if the key does not exist.
 */
export interface KvOutput {
  readonly status?: number;
  readonly value?: Json;
  readonly revision?: number;
}

export type KvOperation = Operation<KvInput, KvOutput | null>;

/**
 * State of one key. After a write of unknown outcome, only a lower bound on the revision is known.
 */
export interface Cell {
  readonly present: boolean;
  readonly value: Json;
  /** Whether the revision is exactly `lowest`. Otherwise it is at least `lowest`. */
  readonly exact: boolean;
  readonly lowest: number;
  /** Excluded revisions in ascending order, all greater than `lowest`. Empty if `exact` is true. */
  readonly not: readonly number[];
  /** Whether the key may expire at any time. */
  readonly mayExpire: boolean;
}

const NOTHING: readonly number[] = [];

/** State of a key that has never been written. Its next revision may be any positive number. */
export const ABSENT: Cell = {
  present: false,
  value: null,
  exact: false,
  lowest: 0,
  not: NOTHING,
  mayExpire: false,
};

/**
 * Creates the model. Every key starts with `init`, which is `{value, revision}`, or null for
 * absent.
 */
export function kv(init: Json = null): Model<Cell, KvOperation> {
  const fields = fieldsOf(init);
  const initial: Cell = fields === undefined ? ABSENT : {
    ...ABSENT,
    present: true,
    value: fields.value ?? null,
    exact: typeof fields.revision === "number",
    lowest: typeof fields.revision === "number" ? fields.revision : 1,
  };
  return {
    name: "kv",
    init: () => initial,
    hash: hashCell,
    partition: (operation) => {
      const { key } = operation.input;
      return typeof key === "string" ? key : valueKey(key);
    },
    step: stepCell,
    observes,
    hopeless(state, operation) {
      if (!isKnown(operation)) return false;
      const revision = operation.output?.revision;
      if (revision === undefined) return false;
      if (statusOf(operation) === 412) return revision > 0 && state.lowest > revision;
      // Revisions only increase: a write needs a greater revision, and a read at least the current
      // one.
      return operation.input.f === "get"
        ? state.lowest > revision
        : state.lowest > revision || (state.exact && state.lowest === revision);
    },
    covers(general, special) {
      if (general.present !== special.present) return false;
      if (!equalValues(general.value, special.value)) return false;
      if (special.mayExpire && !general.mayExpire) return false;
      // The last revision of an absent key matters only as a lower bound on the next one.
      if (!general.present) return general.lowest <= special.lowest;
      if (general.exact) return special.exact && general.lowest === special.lowest;
      return general.lowest <= special.lowest &&
        general.not.every((revision) =>
          revision < special.lowest || special.not.includes(revision)
        );
    },
    blur,
    irrelevant,
    beginning,
    order(operation) {
      if (!isKnown(operation)) return undefined;
      const revision = operation.output?.revision;
      if (revision === undefined) return undefined;
      return observes(operation) ? revision + 0.5 : revision;
    },
    validate,
    describe,
    describeState: describeCell,
  };
}

/**
 * Replaces the value of each put of unknown outcome with `UNSEEN` if no completed get returned it.
 */
function blur(operations: readonly KvOperation[]): ReadonlyMap<number, KvOperation> {
  const read = new Set<string | number>();
  const unknown: number[] = [];
  operations.forEach((operation, position) => {
    const { f } = operation.input;
    if (!isKnown(operation)) {
      if (f === "put" || f === "cas") unknown.push(position);
    } else if (f === "get" && operation.output?.value !== undefined) {
      read.add(valueKey(operation.output.value));
    }
  });
  const blurred = new Map<number, KvOperation>();
  if (read.has(valueKey(UNSEEN))) return blurred;
  for (const position of unknown) {
    const operation = operations[position]!;
    if (read.has(valueKey(operation.input.value))) continue;
    blurred.set(position, { ...operation, input: { ...operation.input, value: UNSEEN } });
  }
  return blurred;
}

/**
 * Returns the indexes of puts of unknown outcome that can be dropped. Such a put qualifies if its
 * value was never read and no response depends on the key's existence or revision after it. Any
 * deletion, TTL or failed condition in the history disables the optimization.
 */
function irrelevant(operations: readonly KvOperation[]): readonly number[] {
  if (operations.every(isKnown)) return [];
  const read = new Set<string | number>();
  const reported = new Set<number>();
  const expected = new Set<number>();
  // The key certainly exists after this position. Earlier, a put may be needed to explain a
  // response or condition that shows an existing key.
  let presentFrom = Infinity;
  let replaced = false;
  for (const operation of operations) {
    const { f, ttl, ifMatch } = operation.input;
    if (f === "delete" || f === "touch" || (ttl !== undefined && ttl !== null)) return [];
    if (typeof ifMatch === "number") expected.add(ifMatch);
    if (ifMatch === "*") replaced = true;
    if (!isKnown(operation)) continue;
    const status = statusOf(operation);
    if (status === 412 || status === 304) return [];
    if (f === "get") {
      if (status === 404) continue;
      if (operation.output?.value === undefined) return [];
      read.add(valueKey(operation.output.value));
    } else {
      if (operation.output?.revision !== undefined) reported.add(operation.output.revision);
      if (status === 200) replaced = true;
    }
    presentFrom = Math.min(presentFrom, operation.return!);
  }
  for (const revision of expected) if (!reported.has(revision)) return [];
  return operations.flatMap((operation, position) =>
    !isKnown(operation) && operation.input.f !== "get" &&
      (operation.call > presentFrom || !replaced) &&
      !read.has(valueKey(operation.input.value))
      ? [position]
      : []
  );
}

/**
 * Converts an operation to an unconditional put or delete that produces the same state from any
 * state.
 */
function beginning(operation: KvOperation): KvOperation | undefined {
  const { f, key, value, ttl } = operation.input;
  const status = statusOf(operation);
  const { output } = operation;
  if (f === "touch" || status === 412 || status === 304) return undefined;
  const revision = output?.revision === undefined ? {} : { revision: output.revision };
  if (f === "delete" || status === 404) {
    return { ...operation, input: { f: "delete", key }, output: {} };
  }
  if (f !== "get") {
    const lease = ttl === undefined ? {} : { ttl };
    return { ...operation, input: { f: "put", key, value: value!, ...lease }, output: revision };
  }
  // A read does not reveal whether the key has a TTL, so assume that it may expire.
  return output?.value === undefined ? undefined : {
    ...operation,
    input: { f: "put", key, value: output.value, ttl: 1 },
    output: revision,
  };
}

export function hashCell(cell: Cell): string {
  if (!cell.present) return cell.exact ? `-${cell.lowest}` : `-${cell.lowest}+`;
  const flags = `${cell.exact ? "=" : "+"}${cell.mayExpire ? "t" : ""}${cell.not.join(",")}`;
  return `${cell.lowest}${flags}|${valueKey(cell.value)}`;
}

/** Returns the operation's HTTP status, inferring it if the response has none. */
export function statusOf(operation: KvOperation): number | undefined {
  const output = operation.output;
  if (output === null || output === undefined) {
    if (operation.failed) return 412;
    return operation.input.f === "get" ? 404 : undefined;
  }
  if (output.status !== undefined) return output.status;
  if (operation.failed) return 412;
  return operation.input.f === "get" && output.value !== undefined ? 200 : undefined;
}

function observes(operation: KvOperation): boolean {
  if (operation.input.f === "get") return true;
  if (!isKnown(operation)) return false;
  const status = statusOf(operation);
  return status === 412 || status === 404;
}

/**
 * Applies an operation to a key. Assumes expiry only if the operation is otherwise impossible,
 * because a key that has not expired yet can still expire later.
 */
export function stepCell(cell: Cell, operation: KvOperation): Cell | undefined {
  const next = stepLive(cell, operation);
  if (next !== undefined || !cell.mayExpire) return next;
  return stepLive(expired(cell), operation);
}

/** Returns the state of the key after it expires. */
export function expired(cell: Cell): Cell {
  return { ...ABSENT, lowest: cell.lowest };
}

function stepLive(cell: Cell, operation: KvOperation): Cell | undefined {
  const known = isKnown(operation);
  const { f } = operation.input;
  const status = known ? statusOf(operation) : undefined;
  const revision = known ? operation.output?.revision : undefined;
  if (f === "get") {
    if (!known) return cell;
    if (status === 404) return cell.present ? undefined : cell;
    if (!cell.present) return undefined;
    const value = operation.output?.value;
    if (value !== undefined && !equalValues(value, cell.value)) return undefined;
    return revision === undefined ? cell : withRevision(cell, revision);
  }
  if (status === 412) return conditionFails(cell, operation.input, revision);
  // Delete and touch return 404 for a missing key regardless of their condition.
  if ((f === "delete" || f === "touch") && status === 404) return cell.present ? undefined : cell;
  const matched = conditionHolds(cell, operation.input);
  if (matched === undefined) return undefined;
  const mayExpire = operation.input.ttl !== undefined && operation.input.ttl !== null;
  if (f === "delete" || f === "touch") {
    if (!cell.present) return known && status !== undefined ? undefined : matched;
    return f === "delete"
      ? written(matched, false, null, revision, false)
      : written(matched, true, matched.value, revision, mayExpire);
  }
  if ((status === 201 && cell.present) || (status === 200 && !cell.present)) return undefined;
  return written(matched, true, operation.input.value ?? null, revision, mayExpire);
}

/**
 * Returns the state after a write, or undefined if `revision` is too low. An undefined `revision`
 * means any greater revision.
 */
function written(
  before: Cell,
  present: boolean,
  value: Json,
  revision: number | undefined,
  mayExpire: boolean,
): Cell | undefined {
  const lowest = before.lowest + 1;
  if (revision === undefined) {
    return { present, value, exact: false, lowest, not: NOTHING, mayExpire };
  }
  if (revision < lowest) return undefined;
  return { present, value, exact: true, lowest: revision, not: NOTHING, mayExpire };
}

/** Constrains the key to have `revision`. Returns undefined if that is impossible. */
export function withRevision(cell: Cell, revision: number): Cell | undefined {
  if (!cell.present) return undefined;
  if (cell.exact) return cell.lowest === revision ? cell : undefined;
  if (revision < cell.lowest || cell.not.includes(revision)) return undefined;
  return { ...cell, exact: true, lowest: revision, not: NOTHING };
}

/** Constrains the key not to have `revision`. Returns undefined if that is impossible. */
export function withoutRevision(cell: Cell, revision: number): Cell | undefined {
  if (!cell.present || revision < cell.lowest || cell.not.includes(revision)) return cell;
  if (cell.exact) return cell.lowest === revision ? undefined : cell;
  const not = [...cell.not, revision].sort((a, b) => a - b);
  let lowest = cell.lowest;
  while (not[0] === lowest) {
    not.shift();
    lowest++;
  }
  return { ...cell, lowest, not };
}

function conditionHolds(cell: Cell, input: KvInput): Cell | undefined {
  if (input.ifNoneMatch !== undefined && cell.present) return undefined;
  if (input.ifMatch === undefined) return cell;
  if (!cell.present) return undefined;
  return input.ifMatch === "*" ? cell : withRevision(cell, input.ifMatch);
}

function conditionFails(
  cell: Cell,
  input: KvInput,
  current: number | undefined,
): Cell | undefined {
  let seen: Cell | undefined = cell;
  if (current !== undefined) {
    if (current === 0) seen = cell.present ? undefined : cell;
    else seen = withRevision(cell, current);
    if (seen === undefined) return undefined;
  }
  if (input.ifNoneMatch !== undefined) return seen.present ? seen : undefined;
  if (input.ifMatch === undefined) return undefined;
  if (!seen.present) return seen;
  return input.ifMatch === "*" ? undefined : withoutRevision(seen, input.ifMatch);
}

const STATUSES: Readonly<Record<string, readonly number[]>> = {
  get: [200, 304, 404],
  put: [200, 201, 412],
  cas: [200, 201, 412],
  delete: [200, 404, 412],
  touch: [200, 404, 412],
};

function validate(operation: KvOperation): string | undefined {
  const { input, output } = operation;
  const wrong = badFunction(input, ["get", "put", "delete", "cas", "touch"]);
  if (wrong !== undefined) return wrong;
  if (input.key === undefined) return "the operation needs a key";
  if ((input.f === "put" || input.f === "cas") && input.value === undefined) {
    return `${input.f} needs a value`;
  }
  const match = input.ifMatch;
  if (match !== undefined && match !== "*" && typeof match !== "number") {
    return `"ifMatch" must be a revision or "*": got ${show(match)}`;
  }
  if (input.f === "cas" && match === undefined) return 'cas needs "ifMatch"';
  if (!isKnown(operation) || output === null || output === undefined) return undefined;
  if (fieldsOf(output) === undefined) {
    return `the response must be {status, value, revision}: got ${show(output as Json)}`;
  }
  const { status, revision } = output;
  if (status !== undefined && !STATUSES[input.f]!.includes(status)) {
    return `status ${
      show(status)
    } is not a definite result of a ${input.f}: record it as "info" (unknown) ` +
      `or "fail" (did not happen)`;
  }
  if (revision !== undefined && typeof revision !== "number") {
    return `"revision" must be a number below 2^53: got ${show(revision)}`;
  }
  return undefined;
}

function describe(operation: KvOperation): string {
  const { f, key, value, ifMatch, ifNoneMatch } = operation.input;
  const parts = [show(key)];
  if (f === "put" || f === "cas") parts.push(show(value));
  if (ifMatch !== undefined) parts.push(`if revision is ${ifMatch === "*" ? "any" : ifMatch}`);
  if (ifNoneMatch !== undefined) parts.push("if absent");
  return `${f}(${parts.join(", ")}) -> ${describeOutput(operation)}`;
}

function describeOutput(operation: KvOperation): string {
  if (!isKnown(operation)) return "?";
  const parts: string[] = [];
  const status = statusOf(operation);
  if (status !== undefined) parts.push(String(status));
  if (operation.output?.value !== undefined) parts.push(show(operation.output.value));
  if (operation.output?.revision !== undefined) parts.push(`@${operation.output.revision}`);
  return parts.join(" ") || "done";
}

/** Describes the key in terms of the history, without the bounds that the model only assumes. */
export function describeCell(cell: Cell): string {
  if (!cell.present) return cell.exact ? `absent since @${cell.lowest}` : "absent";
  return cell.exact ? `${show(cell.value)} @${cell.lowest}` : show(cell.value);
}
