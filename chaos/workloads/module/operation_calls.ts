// Tracks the calls that one operation makes. The history is true only if an operation's calls lie
// between its invocation and its completion. A call may still be open when `perform` returns:
//
// - If it runs in the background, or has lost a race against the same call, the output does not
//   depend on it. The operation only waits briefly for it, in case it writes.
// - Any other call may lack an `await`. The history notes it, and the checker then bases no verdict
//   on the operation (`checker/user_model/types.ts`).

import { AsyncLocalStorage } from "node:async_hooks";
import type { OpenCall } from "../../../checker/user_model/types.ts";
import { CallPromise } from "./call_promise.ts";
import { MistakeError, withClientTimeout } from "./errors.ts";
import type { Target } from "./node.ts";

/** The party whose errors a call passes on. */
export type Source = "system" | "library";

interface TrackedCall {
  readonly name: string;
  /** The call's place in the order in which the operation started its calls. */
  readonly index: number;
  readonly mayWrite: boolean;
  readonly pending: Promise<unknown>;
  /** The workload's copy of `pending`. */
  readonly promise: CallPromise<unknown>;
  /** True if a call of the same name succeeded while this one was open, as in a hedged request. */
  hasLostRace?: boolean;
  /** True if a later call succeeded while this one was open. */
  isOvertaken?: boolean;
}

/** Time for which an operation waits for its open writes. It is short, because it idles a client. */
const OPEN_WRITE_WAIT_MS = 250;

/** A call that started after its operation returned. The next operation to return reports it. */
let lateCall: OpenCall | undefined;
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
  /** The call that puts the operation's output in doubt, once the operation has returned. */
  openCall: OpenCall | undefined;
  readonly #open = new Set<TrackedCall>();
  /** The errors whose `outcome` a library has set, as Pontoon's SDK does. It covers only one call. */
  readonly #callOutcomes = new Set<unknown>();
  #started = 0;
  /** True if a call ended before the operation returned. */
  #hadResponse = false;
  #state: "active" | "returned" | "failed" = "active";

  constructor(target: Target) {
    this.target = target;
  }

  get isActive(): boolean {
    return this.#state === "active";
  }

  get hasOpenCalls(): boolean {
    return this.#open.size > 0;
  }

  /** Returns the name of an open call whose result and error the workload both ignores. */
  findFloatingCall(): string | undefined {
    return [...this.#open].find(({ promise }) => promise.isFloating)?.name;
  }

  /** Returns whether the operation may have an effect, although `error` has the outcome "none". */
  contradictsNoEffect(error: unknown): boolean {
    return this.hasOpenCalls || this.#started > 1 && this.#callOutcomes.has(error);
  }

  /** Runs the operation, and deals with the calls that it leaves open. */
  async run<Output>(perform: () => Output | Promise<Output>, isRead: boolean): Promise<Output> {
    try {
      const output = await context.run(this, perform);
      const mistake = [...this.errors.keys()].find((error) => error instanceof MistakeError);
      if (mistake !== undefined) throw mistake;
      this.#state = "returned";
      this.openCall = this.#findSuspect(isRead || (output ?? null) !== null);
      if (!isRead) await this.#awaitOpenWrites();
      if (lateCall !== undefined) this.openCall = { ...this.openCall, ...lateCall };
      lateCall = undefined;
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
    const writesBefore = this.possibleWrites;
    if (source === "library") this.possibleWrites++;
    let result: Result;
    try {
      result = start();
    } catch (cause) {
      return fail(cause);
    }
    // Any other thenable may be a lazy query, which `then` would start.
    if (Object(result).constructor !== Promise) return result;
    const pending = (result as Promise<unknown>).then((response) => {
      for (const other of this.#open) {
        other.hasLostRace ||= other.name === name && !other.promise.isFloating;
        other.isOvertaken ||= other.index < call.index;
      }
      return response;
    }, fail).finally(() => {
      this.#open.delete(call);
      this.#hadResponse ||= this.isActive;
    });
    const promise = CallPromise.follow(pending);
    const mayWrite = this.possibleWrites > writesBefore;
    const call: TrackedCall = { name, index: this.#started++, mayWrite, pending, promise };
    this.#open.add(call);
    // The workload has yet to show what it does with the promise.
    if (this.#state === "returned") setTimeout(() => this.#noteLateCall(call));
    return promise as Result;
  }

  /** Describes an open call that may lack an `await`, if there is one. */
  #findSuspect(hasOutput: boolean): OpenCall | undefined {
    const isGuess = hasOutput && !this.#hadResponse;
    const open = [...this.#open];
    const suspect = open.find(({ promise, hasLostRace }) => !promise.isBackground && !hasLostRace);
    if (suspect === undefined) return isGuess ? open.map(describeOpenCall)[0] : undefined;
    return { ...describeOpenCall(suspect), isGuess, isUnordered: suspect.isOvertaken };
  }

  async #awaitOpenWrites(): Promise<void> {
    const writes = [...this.#open].filter(({ mayWrite }) => mayWrite);
    await Promise.all(writes.map((call) =>
      withClientTimeout(call.pending, OPEN_WRITE_WAIT_MS)
        .catch(() => this.openCall ??= describeOpenCall(call))
    ));
  }

  #noteLateCall({ name, promise }: TrackedCall): void {
    if (this.openCall !== undefined || promise.isBackground && this.#hadResponse) return;
    lateCall = { message: `${name} began after its operation had returned`, isUnordered: true };
  }
}

function describeOpenCall({ name }: TrackedCall): OpenCall {
  return { message: `perform returned while ${name} was in flight` };
}
