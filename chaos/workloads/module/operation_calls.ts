// Tracks the calls that one operation makes. The history is true only if an operation's calls lie
// between its invocation and its completion, so a call that outlives its operation is a mistake.

import { AsyncLocalStorage } from "node:async_hooks";
import { MistakeError } from "./errors.ts";
import type { Target } from "./node.ts";

/** The party whose errors a call passes on. */
export type Source = "system" | "library";

interface OpenCall {
  readonly name: string;
  /** True if another call has ended meanwhile, as the winner of a `Promise.any` does. */
  isOvertaken: boolean;
}

const context = new AsyncLocalStorage<OperationCalls>();
/** The operation whose call failed with each error. */
const failedOperations = new WeakMap<object, OperationCalls>();

/**
 * Returns the operation that the running code belongs to. A workload may keep a connection for later
 * operations, and a library may run a callback in the context of an earlier one.
 *
 * @param owner the operation that was given the connection or client in use
 */
export function findOperation<Owner extends OperationCalls | undefined = undefined>(
  owner?: Owner,
): OperationCalls | Owner {
  const running = context.getStore();
  return running?.isActive ? running : owner as Owner;
}

/** Records that nothing has handled `error`. Returns false unless it is the error of a call. */
export function noteIgnoredError(error: unknown): boolean {
  const operation = failedOperations.get(Object(error));
  operation?.ignoredErrors.push(error);
  return operation !== undefined;
}

export class OperationCalls {
  readonly target: Target;
  /** The statements that a system module's gateway logged. */
  readonly statements: string[] = [];
  /** Headers of each HTTP response. */
  readonly responses: Headers[] = [];
  /** The errors of the calls, which reach the workload unchanged. */
  readonly errors = new Map<unknown, Source>();
  /** The errors that the workload has not seen, so that its output cannot account for them. */
  readonly ignoredErrors: unknown[] = [];
  /** Number of calls that may have changed something. */
  possibleWrites = 0;
  readonly #open = new Map<Promise<unknown>, OpenCall>();
  /** The errors whose `outcome` a library has set, as Pontoon's SDK does. It covers only one call. */
  readonly #callOutcomes = new Set<unknown>();
  #started = 0;
  #state: "active" | "returned" | "failed" = "active";

  constructor(target: Target) {
    this.target = target;
  }

  get isActive(): boolean {
    return this.#state === "active";
  }

  /** Returns whether the operation may have an effect, although `error` has the outcome "none". */
  contradictsNoEffect(error: unknown): boolean {
    return this.#open.size > 0 || this.#started > 1 && this.#callOutcomes.has(error);
  }

  /** Runs the operation, and waits for the calls that have lost a race. */
  async run<Output>(perform: () => Output | Promise<Output>): Promise<Output> {
    try {
      const output = await context.run(this, perform);
      const forgotten = [...this.#open.values()].find(({ isOvertaken }) => !isOvertaken);
      if (forgotten !== undefined) {
        throw new MistakeError(`it returned while ${forgotten.name} was in flight: await the call`);
      }
      const mistake = [...this.errors.keys()].find((error) => error instanceof MistakeError);
      if (mistake !== undefined) throw mistake;
      this.#state = "returned";
      for (const end of await Promise.allSettled(this.#open.keys())) {
        if (end.status === "rejected") this.ignoredErrors.push(end.reason);
      }
      return output;
    } catch (cause) {
      this.#state = "failed";
      throw cause;
    }
  }

  /** Starts a call, which is in flight if it returns a promise. */
  track<Result>(name: string, start: () => Result, source: Source): Result {
    const fail = (cause: unknown): never => {
      this.errors.set(cause, source);
      if (Object(cause).outcome !== undefined) this.#callOutcomes.add(cause);
      failedOperations.set(Object(cause), this);
      throw cause;
    };
    // The history may already say that the operation had no effect.
    if (this.#state === "failed" && this.possibleWrites === 0) {
      fail(new Error(`Cannot start ${name}: its operation has failed`));
    }
    if (source === "library") this.possibleWrites++;
    let result: Result;
    try {
      result = start();
    } catch (cause) {
      return fail(cause);
    }
    // Any other thenable may be a lazy query, which `then` would start.
    if (Object(result).constructor !== Promise) return result;
    if (this.#state === "returned") {
      reportError(new MistakeError(`${name} began after its operation had returned: await it`));
    }
    this.#started++;
    const pending = (result as Promise<unknown>).catch(fail).finally(() => {
      this.#open.delete(pending);
      for (const other of this.#open.values()) other.isOvertaken = true;
    });
    this.#open.set(pending, { name, isOvertaken: false });
    return pending as Result;
  }
}
