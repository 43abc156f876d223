// Performs one operation of a workload module, and decides its outcome. An operation may make
// several calls, so it has failed without an effect only if none of them can have changed anything.
//
// The module's host imports this file, so it has no packages.

import type { Json } from "../../../checker/mod.ts";
import type { Connection, Op, Workload } from "../../workload_module.ts";
import type { Outcome } from "../types.ts";
import {
  describeError,
  isLibraryError,
  LIBRARY_ERROR,
  MistakeError,
  SystemError,
  withClientTimeout,
} from "./errors.ts";
import { describeTarget, type Target } from "./node.ts";
import { findOperation, OperationCalls, type Source } from "./operation_calls.ts";
import { createRequest } from "./request.ts";

export interface ClientTarget extends Target {
  /** The client of a system module. */
  readonly client?: object | undefined;
  /** Called when a method of `client` has failed. */
  onClientError?(): void;
}

export interface Performed {
  readonly outcome: Outcome;
  /** The statements that a system module's gateway logged. */
  readonly statements: readonly string[];
  /** True if `perform` returned undefined or NaN, which the history has as null. */
  readonly isBlank?: boolean;
  /** True if the workload has marked a failure as an ordinary rejection. */
  readonly keepsClient?: boolean;
}

/** Returns the system module's client, with a timeout on each call. */
function wrapSystemClient(owner: OperationCalls, { client, onClientError }: ClientTarget): object {
  if (client === undefined) {
    throw new MistakeError("node.client needs openClient, or a module as the --system");
  }
  const call = (calls: OperationCalls, start: () => unknown) => {
    const fail = (cause: unknown) => {
      if (Object(cause).notApplied === true) calls.possibleWrites--;
      onClientError?.();
      throw cause;
    };
    calls.possibleWrites++;
    try {
      const result = start();
      const isPending = typeof Object(result).then === "function";
      return isPending ? withClientTimeout(result as PromiseLike<unknown>).catch(fail) : result;
    } catch (cause) {
      return fail(cause);
    }
  };
  return new Proxy(
    {},
    {
      get: (_, name) => {
        const member = Reflect.get(client, name);
        if (typeof member !== "function") return member;
        return (...args: unknown[]) => {
          const calls = findOperation(owner);
          const start = () => call(calls, () => member.apply(client, args));
          return calls.track(`${String(name)}()`, start, "system");
        };
      },
    },
  );
}

/** Returns the applied index and the partition of an operation that was one request. */
function findPosition([only, other]: readonly Headers[]): { applied?: number; partition?: string } {
  if (only === undefined || other !== undefined) return {};
  const [applied, partition] = [only.get("Pontoon-Applied"), only.get("Pontoon-Partition")];
  return { ...applied !== null && { applied: Number(applied) }, ...partition && { partition } };
}

/** Returns the party that raised `error`, or undefined if the workload did. */
function findSource(calls: OperationCalls, error: unknown): Source | undefined {
  if (error instanceof SystemError) return "system";
  return calls.errors.get(error) ?? (isLibraryError(error) ? "library" : undefined);
}

/** Runs `perform` as the operation of `calls`. Rejects if the module's own code fails. */
export async function decideOutcome(
  calls: OperationCalls,
  perform: () => unknown,
  isRead = false,
): Promise<Performed> {
  const { statements, ignoredErrors } = calls;
  try {
    const result = await calls.run(perform, isRead);
    const { openCall } = calls;
    const isBlank = result === undefined || Number.isNaN(result);
    const output = isBlank ? null : result as Json;
    if (ignoredErrors.length > 0 && !isRead) throw ignoredErrors[0];
    return {
      outcome: {
        type: "ok",
        output,
        ...findPosition(calls.responses),
        ...openCall && { openCall },
      },
      statements,
      isBlank,
    };
  } catch (cause) {
    const { outcome, keepClient } = Object(cause);
    const source = findSource(calls, cause);
    const isDeclared = outcome === "none" || outcome === "unknown";
    if (cause instanceof MistakeError || source === undefined && !isDeclared) throw cause;
    const hadNoEffect = isRead ||
      (isDeclared
        ? outcome === "none" && !calls.contradictsNoEffect(cause)
        : source === "system" && calls.possibleWrites === 0);
    if (hadNoEffect && keepClient === true) {
      // The checks of availability leave out conflicts, because they fail by design.
      const error = `conflict: ${describeError(cause)}`;
      return { outcome: { type: "fail", error }, statements, keepsClient: true };
    }
    const error = (source === "library" ? LIBRARY_ERROR : "") + describeError(cause);
    return { outcome: { type: hadNoEffect ? "fail" : "info", error }, statements };
  }
}

/** Performs `input` on `target`, for a workload without `openClient`. */
export function performOperation<Input extends Op>(
  workload: Pick<Workload<Input>, "perform" | "reads">,
  input: Input,
  target: ClientTarget,
): Promise<Performed> {
  const calls = new OperationCalls(target);
  const node = {
    ...describeTarget(target),
    address: target.gateway ?? target.address,
    request: createRequest(calls),
  };
  // The getter may throw, so a copy of `node` must not call it.
  Object.defineProperty(node, "client", { get: () => wrapSystemClient(calls, target) });
  const perform = () => workload.perform(input, node as Connection);
  return decideOutcome(calls, perform, workload.reads?.includes(input.f));
}
