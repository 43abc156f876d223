// Runs a built-in workload that is written against the public interface of `workload_module.ts`. Its
// code is trusted, so it runs in the runner's own process, and is also checked during the run.

import { parseViolations, resolveWorkloadModel } from "../../../checker/mod.ts";
import { ContractError } from "../../systems/api_probe.ts";
import type { HistoryEntry, HttpResponse, Op, Workload } from "../../workload_module.ts";
import type { Call, Conclusion, RecordedRun, WorkloadRun, WorkloadSettings } from "../types.ts";
import { onEveryNode, toCall, toHistory } from "./calls.ts";
import { performOperation } from "./perform.ts";

/** Returns `response`. Throws if the key API does not allow its status. */
export function expectStatus(
  response: HttpResponse,
  path: string,
  allowed: number[],
): HttpResponse {
  if (allowed.includes(response.status)) return response;
  const expected = `${allowed.join(", ")}, or 503 if the request was not applied`;
  throw new ContractError(path, expected, String(response.status));
}

export function toBuiltInCall<Input extends Op>(
  workload: Pick<Workload<Input>, "perform" | "reads">,
  input: Input,
): Call {
  return toCall(
    input,
    workload.reads,
    ({ name, http }) => performOperation(workload, input, { name, address: http }),
  );
}

/**
 * Starts `workload`. Its `check` must be synchronous, and sound while calls are in flight.
 *
 * @param describe returns what the report says of a history in which `check` finds nothing
 */
export function startBuiltIn<Input extends Op, Output>(
  workload: Workload<Input, Output>,
  settings: WorkloadSettings,
  describe?: (history: readonly HistoryEntry<Input, Output>[]) => Omit<Conclusion, "violations">,
): WorkloadRun {
  const toCalls = (inputs: readonly Input[] = []) =>
    inputs.map((input) => toBuiltInCall(workload, input));
  const read = ({ calls, finalFrom }: RecordedRun) => toHistory<Input, Output>(calls, finalFrom);
  const inputs = workload.generate(settings);
  return {
    model: resolveWorkloadModel(workload as Workload),
    before: toCalls(workload.setup?.(settings)),
    next: () => toBuiltInCall(workload, inputs.next().value),
    after: (run) => onEveryNode(toCalls(workload.finalReads?.(read(run))), settings.nodes()),
    finalWrites: (run) => toCalls(workload.finalWrites?.(read(run))),
    ...workload.check && {
      hasPrefixChecks: true,
      conclude(run) {
        const history = read(run);
        return { violations: parseViolations(workload.check!(history)), ...describe!(history) };
      },
    },
  };
}
