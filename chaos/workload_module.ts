// Public types for `--workload ./mine.ts`: a module whose default export is a `Workload`. The npm
// package exports them as `pontoon/workload`.

import type { HistoryEntry, WorkloadChecks, WorkloadViolation } from "../checker/mod.ts";

export type { HistoryEntry, WorkloadViolation };

/** An operation, which must be JSON. `f` is its kind, as in Jepsen. */
export interface Op {
  readonly f: string;
}

export interface WorkloadContext {
  /** The value of `--keys`. */
  readonly keys: number;
  /** Returns a number in [0, 1), which `--seed` determines. */
  random(): number;
}

export interface GeneratorContext extends WorkloadContext {
  /** With `perClient`, the number of the generator's client, from 0. */
  readonly client?: number;
}

/** The end of an operation. `ok`: it took effect. `fail`: it did not. `info`: unknown. */
export type Completion<Output = unknown> =
  | { readonly type: "ok"; readonly output: Output }
  | { readonly type: "fail" | "info"; readonly output?: undefined };

export interface HttpOptions {
  /** A value to send as JSON. */
  readonly json?: unknown;
  /** A text to send as it is. */
  readonly body?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** Parses the body. If it is not JSON, as after a crash, the operation's outcome is unknown. */
  // deno-lint-ignore no-explicit-any -- like `Response.json`
  json(): any;
}

/** A node, at the addresses that the system's own clients use. */
export interface Member {
  /** `n1`, `n2`, …, or the name of an edge proxy. */
  readonly name: string;
  readonly host: string;
  /** The main client port. */
  readonly port: number;
  /** Further ports, such as `redis` and `sentinel`. Reading one that the system lacks throws. */
  readonly ports: Readonly<Record<string, number>>;
}

/**
 * A client's node, and its cluster. With `--edge`, the node of a generated operation is its client's
 * edge proxy, which is also the only member.
 */
export interface WorkloadNode extends Member {
  /**
   * `host:port`. In a workload without `openClient`, it is the runner's gateway to the node if the
   * system has one, because the gateway serves `/key/`.
   */
  readonly address: string;
  /** All nodes, including this one. */
  readonly members: readonly Member[];
  /** The proxies of `--edge`. They start after the setup. */
  readonly edges: readonly Member[];
}

/** The node to which the runner sends an operation. */
export interface Connection<Client = unknown> extends WorkloadNode {
  /** The result of the workload's `openClient`, or else of a system module's `connect`. */
  readonly client: Client;
  /**
   * Sends one request to the node's HTTP API. The runner translates `/key/` and `/txn` for a system
   * that lacks them. Throws on a network error, a timeout, 421, 429 and any 5xx status.
   */
  request(method: string, path: string, options?: HttpOptions): Promise<HttpResponse>;
}

export interface Workload<Input extends Op = Op, Output = unknown, Client = unknown>
  extends WorkloadChecks<Input, Output> {
  /** The kinds that `generate` yields. A run holds only if enough of each kind succeed. */
  readonly kinds: readonly string[];
  /** The prefixes that the proxies of `--edge` copy, and so can serve offline. */
  readonly edgePrefixes?: readonly string[];
  /**
   * Connects one client, with any library. The client stays on `node`, and performs one operation at
   * a time. As in Jepsen, the runner replaces it after an operation that throws or times out.
   */
  openClient?(node: WorkloadNode): Client | Promise<Client>;
  /** Closes a client that is replaced, and all clients at the end. */
  closeClient?(client: Client): unknown;
  /** Returns operations that run in order before the faults. Each is retried until it succeeds. */
  setup?(context: WorkloadContext): readonly Input[];
  /**
   * Gives each client a separate generator. The client performs its operations in order, and each
   * `yield` evaluates to the operation's `Completion`. Default: all clients draw from one
   * generator.
   */
  readonly perClient?: boolean;
  /** Yields operations without end. */
  generate(context: GeneratorContext): Iterator<Input>;
  /**
   * Performs an operation and returns its output, which must be JSON. It is called concurrently.
   *
   * Await every call, and let the errors of `node.request`, `node.client` and libraries pass: the
   * runner records them as a failure or an unknown outcome. An error of the workload's own code ends
   * the run. To decide yourself, give any error the property `outcome` with the value "none" (the
   * operation had no effect) or "unknown". An error with the outcome "none" and `keepClient: true`
   * is an ordinary rejection, as of a held lock, after which the client is not replaced.
   */
  perform(input: Input, node: Connection<Client>): Output | Promise<Output>;
  /**
   * Returns the reads that follow the last heal, and the delivery of the proxies' outboxes. Each goes
   * to every node, until it succeeds.
   */
  finalReads?(history: readonly HistoryEntry<Input, Output>[]): readonly Input[];
  /** Returns writes that must each succeed after the final reads. They are not in the history. */
  finalWrites?(history: readonly HistoryEntry<Input, Output>[]): readonly Input[];
}
