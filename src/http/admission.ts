// Takes HTTP requests through the node's admission gate (`node/admission/gate.ts`).
//
// A request with a body waits for memory before the body is read, and for CPU time afterwards. A
// slow uploader therefore takes no CPU time from others, and the body shows whether the request is
// urgent. A small request for one key waits before all of that, because nothing else then needs to
// be kept while it waits, or to be done if it is rejected.

import { parseDurationMs } from "../base/duration.ts";
import { CONNECTION_ALLOWANCE_BYTES } from "../base/limits.ts";
import { Cost, estimateCost } from "../node/admission/cost.ts";
import type { AdmissionGate, Urgency, Waiter } from "../node/admission/gate.ts";
import type { Permit } from "../node/admission/permit.ts";
import type { Failure } from "../node/api/api_types.ts";
import { type RequestClient, WAITING_CONNECTION_BYTES } from "../node/api/response_budget.ts";
import { RequestError } from "./problem.ts";
import type { BodyAdmission } from "./request_body.ts";
import type { Route } from "./route.ts";

/** Size up to which a transaction is parsed to find out whether it is urgent. */
const URGENT_SIZE_BYTES_MAX = 256 * 1024;

/**
 * Returns the cost of a route's requests without their bodies. It is 0 if they only need memory,
 * and undefined if they bypass the gate.
 */
export function findRouteCost({ carries, keys, method, path, streams }: Route): number | undefined {
  if (carries) return 0;
  switch (keys) {
    case "path":
      return Cost.request;
    case "range":
      return path === "/watch" ? undefined : Cost.range;
    case "lock":
    case "election":
      // A holder must keep its lock and hand it on, and a waiter costs nothing.
      return /\/(renew|release|wait)$/.test(path) ? undefined : Cost.document;
    case "partition":
      return method === "POST" && path === "/cluster/edits" ? Cost.document : undefined;
    case "database":
      return streams ? undefined : Cost.document;
    case "operations":
    case "rate":
      return Cost.document;
    case undefined:
      return undefined;
  }
}

/** Returns what depends on the `POST /txn` with this body, if anything does. */
export function findUrgency(text: string): Urgency | undefined {
  if (text.length > URGENT_SIZE_BYTES_MAX || !/"(?:renew|drop|reservation)"/.test(text)) return;
  try {
    const { reservation, then = [], else: otherwise = [] } = JSON.parse(text);
    if (typeof reservation === "string") return "reservation";
    const operations: readonly { readonly op: unknown }[] = [...then, ...otherwise];
    const isLease = then.length > 0 &&
      operations.every(({ op }) => op === "renew" || op === "drop");
    return isLease ? "lease" : undefined;
  } catch {
    // The route rejects the malformed document.
    return undefined;
  }
}

/** Returns whether requests with this method have a body. */
export function hasBody(method: string): boolean {
  return method === "PUT" || method === "POST";
}

/** Returns whether requests to the route may store data. */
export function mayStore({ carries, method, role }: Route): boolean {
  return hasBody(method) && role !== "read" && !carries;
}

const errors = new Map<Failure["code"], RequestError>();

/** Reuses one error for each of the gate's failures, because a stack trace is expensive. */
function toError({ code, detail }: Failure): RequestError {
  let error = errors.get(code);
  if (error === undefined) {
    errors.set(code, error = new RequestError(code === "stopping" ? code : "overloaded", detail));
  }
  return error;
}

/** The way through the gate of a request that is large, or has found the gate closed. */
export class SlowAdmission implements BodyAdmission {
  readonly #gate: AdmissionGate;
  readonly #route: Route;
  readonly #baseCost: number;
  readonly #permit: Permit;
  readonly #client: RequestClient;
  readonly #timeoutMs: number | undefined;

  constructor(
    gate: AdmissionGate,
    route: Route,
    request: Request,
    client: RequestClient,
    permit: Permit,
    readonly isPaced = false,
  ) {
    this.#gate = gate;
    this.#route = route;
    this.#baseCost = findRouteCost(route)!;
    this.#permit = permit;
    this.#client = client;
    // The route rejects an invalid timeout.
    const timeoutMs = Math.ceil(
      parseDurationMs(request.headers.get("pontoon-timeout-ms") ?? "0", "ms") ?? 0,
    );
    this.#timeoutMs = timeoutMs > 0 ? timeoutMs : undefined;
  }

  /** Returns whether the request waits before its route runs, and so before its body is read. */
  waitsUnread(sizeBytes: number): boolean {
    const { keys, method } = this.#route;
    return keys === "path" ? sizeBytes <= CONNECTION_ALLOWANCE_BYTES : !hasBody(method);
  }

  isLarge(sizeBytes: number): boolean {
    return !this.#permit.tryHold(sizeBytes);
  }

  recordProgress(receivedBytes: number, sizeBytes: number): Promise<void> | undefined {
    return this.#permit.recordProgress(receivedBytes, sizeBytes);
  }

  awaitMemory(uploadBytes: number): Promise<void> {
    return this.#wait({ cost: 0, isWrite: mayStore(this.#route), uploadBytes });
  }

  awaitStart(body: Uint8Array): Promise<void> {
    const mayBeUrgent = this.#route.path === "/txn" && body.length <= URGENT_SIZE_BYTES_MAX;
    const urgency = mayBeUrgent ? findUrgency(new TextDecoder().decode(body)) : undefined;
    return this.awaitTurn(body.length, urgency);
  }

  /** Resolves when a request whose body has `sizeBytes` may be executed. */
  awaitTurn(sizeBytes: number, urgency?: Urgency): Promise<void> {
    const permit = this.#permit;
    permit.receive(sizeBytes);
    // The calls of a batch pass the gate one by one.
    const cost = this.#baseCost === 0 ? 0 : estimateCost(this.#baseCost, sizeBytes);
    if (cost === 0 && !permit.isUpload) return Promise.resolve(permit.enter(cost));
    if (this.#gate.tryEnterUrgently(permit, cost, urgency)) return Promise.resolve();
    // A large body has had its turn for memory, and frees that memory soonest by running.
    return this.#wait({ cost, isWrite: mayStore(this.#route) && !permit.isUpload });
  }

  #wait(demand: Pick<Waiter, "cost" | "isWrite" | "uploadBytes">): Promise<void> {
    const client = this.#client;
    const { signal } = client;
    return new Promise((start, reject) =>
      this.#gate.wait({
        ...demand,
        permit: this.#permit,
        connectionBytes: WAITING_CONNECTION_BYTES,
        flow: client.name,
        timeoutMs: this.#timeoutMs,
        isGone: () => signal.aborted,
        start,
        reject: (failure) => reject(toError(failure)),
      })
    );
  }
}
