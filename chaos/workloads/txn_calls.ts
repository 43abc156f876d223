// Builds calls on `/txn` and converts their responses for the checker's `kv-txn` model. The history
// is partitioned by key group.

import {
  type AnyNondeterministicModel,
  type Json,
  kvTxn,
  type TxnCompare,
  type TxnInput,
  type TxnOutput,
  type TxnStep,
  type TxnStepResult,
} from "../../checker/mod.ts";
import { postRequest, requestCall } from "./kv_calls.ts";
import type { Decided, Request } from "./session.ts";
import type { Call, Outcome } from "./types.ts";

/** Maximum number of attempts under one idempotency key. */
const ATTEMPTS_MAX = 4;

/**
 * Returns whether a group's keys share a `{tag}`. Odd-numbered groups have none and span
 * partitions.
 */
export function isTagged(group: string): boolean {
  return Number(/\d+$/.exec(group)?.[0] ?? 0) % 2 === 0;
}

export function keyIn(group: string, name: string): string {
  return isTagged(group) ? `{${group}}${name}` : `${group}${name}`;
}

/**
 * Strips revisions and applied indexes for untagged groups; they do not compare across partitions.
 */
function normalizeOutcome(group: string, outcome: Outcome): Outcome {
  if (outcome.type !== "ok" || isTagged(group)) return outcome;
  const { results, ...output } = outcome.output as unknown as TxnOutput;
  const unplaced = (result: TxnStepResult) => ({ ...result, revision: undefined });
  return {
    type: "ok",
    output: JSON.parse(
      JSON.stringify({ ...output, revision: undefined, results: results?.map(unplaced) }),
    ),
  };
}

/** Returns the `kv-txn` model, checked independently per key group. */
export function kvTxnByGroup(): AnyNondeterministicModel {
  return { ...kvTxn(), partition: (operation) => operation.input.group };
}

export interface GroupTxn extends TxnInput {
  readonly group: string;
}

function compareJson(compare: TxnCompare): Json {
  const { key } = compare;
  if (compare.target === "exists") return { key, exists: compare.exists };
  const op = compare.operator;
  return compare.target === "value"
    ? { key, op, json: compare.value }
    : { key, op, [compare.target]: compare.revision };
}

function stepJson(step: TxnStep): Json {
  if (step.kind === "deleteRange") return { op: step.kind, start: step.start, end: step.end };
  return step.kind === "put"
    ? { op: "put", key: step.key, json: step.value }
    : { op: step.kind, key: step.key };
}

export function txnRequest(input: TxnInput): Request {
  const steps = [...input.then ?? [], ...input.else ?? []];
  return {
    ...postRequest("/txn", {
      if: (input.if ?? []).map(compareJson),
      then: (input.then ?? []).map(stepJson),
      else: (input.else ?? []).map(stepJson),
    }),
    reads: steps.every(({ kind }) => kind === "get"),
  };
}

function resultOf(result: Readonly<Record<string, Json>>): TxnStepResult {
  switch (result.op) {
    case "get": {
      const revision = result.revision as number;
      // A replayed response has the revision but not the record.
      const record = result.record as Readonly<Record<string, Json>> | null | undefined;
      return {
        found: revision !== 0,
        revision,
        ...(record === undefined || record === null ? {} : { value: record.value! }),
      };
    }
    case "put":
      return { created: result.created as boolean };
    case "delete":
      return { deleted: result.deleted as boolean };
    default:
      return { deletedCount: result.deletedCount as number };
  }
}

export function txnOutput(input: TxnInput, response: Decided): TxnOutput {
  const { body } = response;
  const succeeded = body.succeeded as boolean;
  const branch = (succeeded ? input.then : input.else) ?? [];
  const readsOnly = branch.every(({ kind }) => kind === "get");
  const results = (body.results as readonly Readonly<Record<string, Json>>[]).map(resultOf);
  const misdirected = findMisdirected(branch, body.results!);
  return {
    succeeded,
    // Omit the revision of a read-only branch, since it identifies no write. Some stores also omit
    // it if nothing changed.
    ...(readsOnly || body.revision === undefined ? {} : { revision: body.revision as number }),
    results,
    ...misdirected && { misdirected },
  };
}

/** Returns the key of a step, and the different key that the record in its result names. */
function findMisdirected(steps: readonly TxnStep[], results: Json): [string, string] | undefined {
  for (const [i, step] of steps.entries()) {
    const key = (results as readonly { record?: { key?: Json } | null }[])[i]?.record?.key;
    if (step.kind === "get" && typeof key === "string" && key !== step.key) return [step.key, key];
  }
  return undefined;
}

/** Builds a transaction call. If `persists`, it is retried under an idempotency key. */
export function txnCall(kind: string, input: GroupTxn, persists: boolean): Call {
  return forGroup(
    input.group,
    requestCall(
      kind,
      input as unknown as Json,
      txnRequest(input),
      (response) => txnOutput(input, response) as unknown as Json,
      persists ? ATTEMPTS_MAX : 1,
    ),
  );
}

/** Wraps a call on the keys of `group`, normalizing its outcome with `normalizeOutcome`. */
export function forGroup(group: string, call: Call): Call {
  return {
    ...call,
    perform: async (session) => normalizeOutcome(group, await call.perform(session)),
  };
}
