// The clients that a workload opens itself, with the life cycle of Jepsen's: a client belongs to one
// node, performs one operation at a time, and is replaced after an error that lacks `keepClient`.
// A shared connection would mix the transactions of concurrent operations.

import { OPEN_CALL_ADVICE } from "../../../checker/user_model/open_calls.ts";
import type { Op, Workload } from "../../workload_module.ts";
import { observeClient } from "./client_proxy.ts";
import {
  describeError,
  isProgrammingError,
  LIBRARY_ERROR,
  MistakeError,
  withClientTimeout,
} from "./errors.ts";
import { describeTarget, type Target } from "./node.ts";
import { findOperation, OperationCalls } from "./operation_calls.ts";
import { decideOutcome, type Performed } from "./perform.ts";
import { createRequest } from "./request.ts";

/** Time for opening a client, and for an operation. Most libraries would wait forever by default. */
const TIMEOUT_MS = 5000;

class OwnClient {
  readonly original: unknown;
  readonly observed: unknown;
  /** The current operation, or else the last. */
  operation: OperationCalls | undefined;

  constructor(original: unknown) {
    this.original = original;
    this.observed = observeClient(
      original,
      (name, start) => findOperation(this.operation!).track(name, start, "library"),
    );
  }
}

export class OwnClients {
  readonly #workload: Workload;
  /** The clients without an operation, by owner and node. */
  readonly #idle = new Map<string, OwnClient[]>();
  readonly #closing = new Set<Promise<unknown>>();

  constructor(workload: Workload) {
    this.#workload = workload;
  }

  /** @param owner the number of the runner's client. The calls without an owner share a pool. */
  async perform(input: Op, target: Target, owner: number | undefined): Promise<Performed> {
    const idle = this.#idle.getOrInsert(`${owner} ${target.name}`, []);
    let client: OwnClient;
    try {
      client = idle.pop() ?? await this.#open(target);
    } catch (cause) {
      if (isProgrammingError(cause)) throw cause;
      const error = `${LIBRARY_ERROR}not-connected: ${describeError(cause)}`;
      return { outcome: { type: "fail", error }, statements: [] };
    }
    const calls = client.operation = new OperationCalls(target);
    // A library can write in ways that the runner does not see.
    calls.possibleWrites++;
    const request = createRequest(calls);
    const node = { ...describeTarget(target), client: client.observed, request };
    const perform = async () => {
      const pending = Promise.try(() => this.#workload.perform(input, node));
      const output = await withClientTimeout(pending, TIMEOUT_MS);
      // A library's results have no known fields, so `CallPromise` cannot notice their misuse.
      const floating = calls.findFloatingCall();
      if (floating === undefined) return output;
      throw new MistakeError(`it returned while ${floating} was in flight: ${OPEN_CALL_ADVICE}`);
    };
    const performed = await decideOutcome(calls, perform, this.#workload.reads?.includes(input.f));
    // An abandoned call may be a part of a transaction, which the next operation must not join.
    const isBusy = calls.openCall !== undefined && calls.hasOpenCalls;
    const isSound = performed.outcome.type === "ok" || performed.keepsClient && !calls.hasOpenCalls;
    if (isSound && !isBusy) idle.push(client);
    else this.#close(client);
    return performed;
  }

  async closeAll(): Promise<void> {
    for (const idle of this.#idle.values()) idle.splice(0).forEach((one) => this.#close(one));
    await Promise.all(this.#closing);
  }

  async #open(target: Target): Promise<OwnClient> {
    const opening = Promise.try(() => this.#workload.openClient!(describeTarget(target)))
      .then((original) => new OwnClient(original));
    try {
      return await withClientTimeout(opening, TIMEOUT_MS);
    } catch (cause) {
      opening.then((late) => this.#close(late), () => {});
      throw cause;
    }
  }

  /** Closes a client in the background. A client without a connection may fail to close, or hang. */
  #close({ original }: OwnClient): void {
    const closing = withClientTimeout(Promise.try(() => this.#workload.closeClient?.(original)))
      .catch((cause) => isProgrammingError(cause) && reportError(cause))
      .finally(() => this.#closing.delete(closing));
    this.#closing.add(closing);
  }
}
