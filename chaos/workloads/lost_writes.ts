// Checks that the final reads account for every acknowledged write, under the models that are
// weaker than linearizability. Such a model lets a checker order the final reads before any write,
// so it alone misses a store that has lost its data. No model waives durability.
//
// A list must contain every acknowledged element. A register holds only one value, and a weak model
// may order two writes against real time. A write to a register is therefore lost only if the final
// value certainly precedes it: the register is empty, the writing transaction read that value, or
// the node that acknowledged the write had already returned or acknowledged that value.

import { formatInstant } from "../base/numbers.ts";
import type { Json } from "../../checker/mod.ts";
import type { Conclusion, RecordedCall, RecordedRun, Violation, WorkloadRun } from "./types.ts";

/** A micro-operation of a transaction. A read of a list has an array as its value. */
export type CompletedStep = readonly [f: "r" | "w" | "append", key: string, value: Json];

interface Access {
  readonly call: RecordedCall;
  readonly f: CompletedStep[0];
  readonly key: string;
  readonly value: Json;
}

/** Returns a test of whether the register value `older` certainly precedes a write. */
function indexOrder(
  accesses: readonly Access[],
  trustsNodes: boolean,
): (older: Json, write: Access) => boolean {
  const byValue = Map.groupBy(accesses, ({ value }) => value);
  return (older, { call }) =>
    older === null ||
    (byValue.get(older) ?? []).some((seen) =>
      seen.call === call ? seen.f === "r" && !isWrittenBy(call, byValue.get(older)!) : (
        trustsNodes && seen.call.node === call.node && seen.call.return! < call.call &&
        // A retry may have gone to another node.
        seen.call.attempts <= 1 && call.attempts <= 1
      )
    );
}

function isWrittenBy(call: RecordedCall, accesses: readonly Access[]): boolean {
  return accesses.some((access) => access.call === call && access.f === "w");
}

/**
 * Returns a violation for each key with acknowledged writes that all its final reads miss.
 *
 * @param listSteps returns the steps of a successful call
 */
export function findLostWrites(
  { calls, faults, finalFrom = Infinity }: RecordedRun,
  listSteps: (call: RecordedCall, output: Json) => readonly CompletedStep[],
): Violation[] {
  // A node whose clock has jumped may rightly order its writes by that clock.
  const trustsNodes = !faults.some(({ kind }) => kind.startsWith("clock-"));
  const all = calls.flatMap((call): Access[] =>
    call.outcome?.type === "ok"
      ? listSteps(call, call.outcome.output).map(([f, key, value]) => ({ call, f, key, value }))
      : []
  );
  return [...Map.groupBy(all, ({ key }) => key)].flatMap(([key, accesses]) => {
    const reads = accesses.filter(({ call, f }) => f === "r" && call.call >= finalFrom);
    // The reads are repeated while the nodes converge, and a node's last one counts.
    const finals = reads.filter(({ call }, i) =>
      reads.findLastIndex((other) => other.call.node === call.node) === i
    );
    if (finals.length === 0) return [];
    const precedes = indexOrder(accesses, trustsNodes);
    const lost = accesses.filter((write) =>
      write.f !== "r" &&
      finals.every(({ value }) =>
        Array.isArray(value)
          ? !value.includes(write.value)
          : value !== write.value && precedes(value, write)
      )
    );
    if (lost.length === 0) return [];
    const { call, f, value } = lost.at(-1)!;
    const write = f === "append" ? `append ${value} to ${key}` : `write ${key}=${value}`;
    return [{
      anomaly: "lost write",
      message: `${write} was acknowledged by ${call.node} at ${formatInstant(call.doneMs!)}` +
        `, but all ${finals.length} final reads miss it`,
      calls: [call.call, finals.at(-1)!.call.call],
      count: lost.length,
    }];
  });
}

/**
 * Returns the methods of a run that add this check to those of `checks`. The final reads are
 * repeated for a while if they miss a write, since a weak model lets them lag.
 */
export function withLostWriteCheck(
  checks: Pick<WorkloadRun, "settled"> & { conclude(run: RecordedRun): Conclusion },
  toListSteps: (calls: readonly RecordedCall[]) => Parameters<typeof findLostWrites>[1],
): Required<Pick<WorkloadRun, "settled" | "conclude">> {
  const findLost = (run: RecordedRun) => findLostWrites(run, toListSteps(run.calls));
  return {
    settled: (run) => checks.settled?.(run) !== false && findLost(run).length === 0,
    conclude(run) {
      const conclusion = checks.conclude(run);
      const lost = run.isComplete ? findLost(run) : [];
      return { ...conclusion, violations: [...lost, ...conclusion.violations] };
    },
  };
}
