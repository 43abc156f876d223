// A request as its handler is told of it, and the client that waits for the answer. The client is looked at only where
// work goes on for longer: asking the server about it costs more than a short answer.

import type { Client } from "../node/answers.ts";
import type { RequestEnvironment } from "./access/mod.ts";
import type { Principal } from "../auth/mod.ts";
import type { CallGate, RouteTarget } from "./route_target.ts";

export class RequestTarget implements RouteTarget, Client {
  readonly path: string;
  readonly query: string;
  readonly gate: CallGate | undefined;
  readonly #request: Request;
  readonly #environment: RequestEnvironment | undefined;
  #wasAsked = false;

  constructor(
    request: Request,
    environment: RequestEnvironment | undefined,
    { path, query }: { readonly path: string; readonly query: string },
    gate: CallGate | undefined,
  ) {
    this.path = path;
    this.query = query;
    this.gate = gate;
    this.#request = request;
    this.#environment = environment;
  }

  get client(): Client {
    return this;
  }

  get principal(): Principal | undefined {
    return this.#environment?.principal;
  }

  get name(): string {
    return this.principal?.name ?? this.#environment?.address?.() ?? "";
  }

  get signal(): AbortSignal {
    return this.#request.signal;
  }

  /** The first look is spared: most answers are done before a second one. */
  get hasGone(): boolean {
    if (this.#wasAsked) return this.signal.aborted;
    this.#wasAsked = true;
    return false;
  }
}
