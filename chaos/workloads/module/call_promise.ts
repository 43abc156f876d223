// The promise that a workload gets for a call. It records what the workload does with it, to tell a
// call in the background from a forgotten `await`. As in the lint rule `no-floating-promises`, a
// final `.catch()` shows the intent.

import { MistakeError } from "./errors.ts";

export class CallPromise<Result> extends Promise<Result> {
  #isAwaited = false;
  /** The promise that `catch` has returned. */
  #caught: CallPromise<unknown> | undefined;

  static {
    for (const field of ["status", "ok", "headers", "text"]) {
      Object.defineProperty(this.prototype, field, {
        get() {
          throw new MistakeError(`it read ${field} of a promise: await the call`);
        },
      });
    }
  }

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  static follow<Result>(pending: Promise<Result>): CallPromise<Result> {
    return new CallPromise((resolve, reject) => pending.then(resolve, reject));
  }

  /** True if the workload takes neither the result nor the error. */
  get isFloating(): boolean {
    return !this.#isAwaited && this.#caught === undefined;
  }

  /** True if the workload takes only the error, so that no output can depend on the result. */
  get isBackground(): boolean {
    return !this.#isAwaited && this.#caught?.isFloating === true;
  }

  /** `await` calls this method too, because the promise is not a plain one. */
  override then<Next = Result, Fallback = never>(
    onResult?: ((result: Result) => Next | PromiseLike<Next>) | null,
    onError?: ((cause: unknown) => Fallback | PromiseLike<Fallback>) | null,
  ): Promise<Next | Fallback> {
    this.#isAwaited = true;
    return super.then(onResult, onError);
  }

  override catch<Fallback = never>(
    onError?: ((cause: unknown) => Fallback | PromiseLike<Fallback>) | null,
  ): Promise<Result | Fallback> {
    return this.#caught = CallPromise.follow<Result | Fallback>(super.then(undefined, onError));
  }
}
