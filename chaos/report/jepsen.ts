// Translates calls to the conventions of Jepsen's workloads, for the EDN history. Each translation
// is valid in its Jepsen model if the original history is. It may say less than the original: a
// condition on a revision whose value nobody saw becomes a plain write, for example.

import type { Json, KvInput, KvOutput, TxnOutput } from "../../checker/mod.ts";
import { registerSteps } from "../workloads/rw_register_checker.ts";
import type { RecordedCall } from "../workloads/types.ts";

/** An EDN keyword. */
export class Keyword {
  constructor(readonly name: string) {}
}

/** A call in Jepsen's terms. Values may contain keywords, sets and maps. */
export interface JepsenCall {
  readonly f: string;
  readonly invoked: unknown;
  /** The value of an `ok` completion. Default: `invoked`. */
  readonly completed?: unknown;
  /** True if the system responded that the call had no effect, which Jepsen records as `fail`. */
  readonly isRejected?: boolean;
}

type Fields = Readonly<Record<string, Json | undefined>>;
type Steps = readonly (readonly [f: string, key: Json, value: Json])[];

function outputOf({ outcome }: RecordedCall): Json | undefined {
  return outcome?.type === "ok" ? outcome.output : undefined;
}

/** Wraps the values as `[key value]`, as `jepsen.independent` does. */
function keyed(key: unknown, call: JepsenCall): JepsenCall {
  if (key === undefined) return call;
  const { invoked, completed = invoked } = call;
  return { ...call, invoked: [key, invoked], completed: [key, completed] };
}

function transaction(steps: Steps): JepsenCall {
  return {
    f: "txn",
    invoked: steps.map(([f, key, value]) => [new Keyword(f), key, f === "r" ? null : value]),
    completed: steps.map(([f, key, value]) => [new Keyword(f), key, value]),
  };
}

/** Returns the translation of the calls of one history. */
export function translateToJepsen(
  calls: readonly RecordedCall[],
): (call: RecordedCall) => JepsenCall {
  const inputOf = ({ input }: RecordedCall) => input as Fields;
  const values = new Map<string, Json | undefined>();
  /** Keys that may expire, which a register cannot express. */
  const expiring = new Set<Json | undefined>();
  const lists = new Set<Json | undefined>();
  for (const call of calls) {
    const { f, key, value, ttl } = inputOf(call);
    const output = (outputOf(call) ?? {}) as KvOutput;
    if (ttl !== undefined) expiring.add(key);
    if (f === "append") lists.add(key);
    if (output.revision === undefined || output.status === 412 || f === "delete") continue;
    values.set(`${output.revision} ${key}`, f === "get" ? output.value : value);
  }
  const isRegisterTxn = (call: RecordedCall) => /^txn\d/.test(String(inputOf(call).group));
  const stepsOf = registerSteps(calls.filter(isRegisterTxn));

  const register = (input: KvInput, output: KvOutput | undefined): JepsenCall => {
    const { f, key, ifMatch, ifNoneMatch } = input;
    if (f === "get") return { f: "read", invoked: null, completed: output?.value ?? null };
    const value = input.value ?? null;
    const isRejected = output?.status === 412 || output?.status === 404;
    const old = ifNoneMatch === undefined ? values.get(`${ifMatch} ${key}`) : null;
    return old === undefined && !(isRejected && f === "cas") || expiring.has(key)
      ? { f: "write", invoked: value, isRejected }
      : { f: "cas", invoked: [old ?? null, value], isRejected };
  };

  return (call) => {
    const input = inputOf(call);
    const { key, value = null, set, counter, queue, group } = input;
    const f = String(input.f ?? "unknown");
    const output = outputOf(call);
    if (isRegisterTxn(call)) return transaction(stepsOf(call));
    if (f === "txn" && Array.isArray(value)) return transaction((output ?? value) as Steps);
    if (f === "txn") return keyed(group, bank(call.kind, input, output as TxnOutput | undefined));
    if (lists.has(key) || f === "get" && typeof output === "string") {
      const elements = (text: Json | undefined) => String(text ?? "").match(/\d+/g)?.map(Number);
      return transaction([
        f === "get" ? ["r", key!, elements(output) ?? []] : ["append", key!, elements(value)![0]!],
      ]);
    }
    if (set !== undefined) {
      if (f === "read") {
        return keyed(set, { f, invoked: null, completed: new Set(output as Json[]) });
      }
      if (f === "contains") return keyed(set, { f, invoked: value, completed: output });
      return keyed(set, { f, invoked: value, isRejected: output === false });
    }
    if (counter !== undefined) {
      return keyed(counter, { f, invoked: input.by ?? null, completed: input.by ?? output });
    }
    if (queue !== undefined) {
      if (f === "push") return keyed(queue, { f: "enqueue", invoked: input.job });
      if (f === "take") return keyed(queue, { f: "dequeue", invoked: null, completed: output });
      const { waiting = [], taken = [] } = (output ?? {}) as Record<string, Json[]>;
      return keyed(queue, { f: "drain", invoked: null, completed: [...taken, ...waiting] });
    }
    const isKv = f === "get" || f === "put" || f === "delete" || "ifMatch" in input;
    if (isKv) return keyed(key, register(input as unknown as KvInput, output as KvOutput));
    // Maelstrom's workloads already have Jepsen's form, and the remaining ones have no convention.
    const isObject = typeof output === "object" && !Array.isArray(output);
    const result = isObject ? (output as Fields | null)?.value : output;
    const isRejected = f === "cas" && output === false;
    return keyed(key, { f, invoked: value, completed: value ?? result ?? null, isRejected });
  };
}

function bank(kind: string, input: Fields, output: TxnOutput | undefined): JepsenCall {
  if (kind === "transfer") {
    return { f: kind, invoked: input.transfer, isRejected: output?.succeeded === false };
  }
  if (kind !== "read") return { f: kind, invoked: null };
  const results = output?.results ?? [];
  return {
    f: kind,
    invoked: null,
    completed: new Map(results.map(({ value }, account) => [account, value])),
    // A replayed response has no values.
    isRejected: results.some(({ found, value }) => found === true && value === undefined),
  };
}
