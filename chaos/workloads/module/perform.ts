// Performs one operation of a workload module, and decides its outcome. An operation may make
// several calls, so it has failed without an effect only if none of them can have changed anything.
//
// The module's host imports this file, so it has no packages.

import type { Json } from "../../../checker/mod.ts";
import { decodeStatements } from "../../base/statements.ts";
import type { Connection, HttpOptions, HttpResponse, Op, Workload } from "../../workload_module.ts";
import {
  CLIENT_TIMEOUT_MS,
  networkError,
  REFUSED,
  SERVER_TIMEOUT_MS,
  UNPOOLED_CLIENT,
} from "../session.ts";
import type { Outcome } from "../types.ts";

export interface Target {
  readonly name: string;
  readonly address: string;
  /** The client of a system module. */
  readonly client?: object | undefined;
  /** Called when a method of `client` has failed. */
  onClientError?(): void;
}

export interface Performed {
  readonly outcome: Outcome;
  /** The statements that a system module's gateway logged. */
  readonly statements: readonly string[];
}

/** A call that the system failed or left unanswered. */
class SystemError extends Error {
  override name = "SystemError";
}

export function describeError(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

/** Rejects if `pending` takes longer than a client waits. */
export function withClientTimeout<T>(pending: PromiseLike<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new SystemError("request timed out")), CLIENT_TIMEOUT_MS);
    Promise.resolve(pending).then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

function findErrorCode(text: string): string {
  try {
    const { code } = JSON.parse(text);
    return typeof code === "string" ? ` ${code}` : "";
  } catch {
    return "";
  }
}

/** The connection of one operation. */
class TrackedConnection implements Connection {
  readonly name: string;
  readonly address: string;
  readonly statements: string[] = [];
  /** The errors of the system module's client, which reach the module unchanged. */
  readonly clientErrors = new Set<unknown>();
  /** Number of calls that may have changed something. */
  possibleWrites = 0;
  /** Headers of each HTTP response. */
  readonly responses: Headers[] = [];
  readonly #target: Target;

  constructor(target: Target) {
    this.#target = target;
    this.name = target.name;
    this.address = target.address;
  }

  get client(): object {
    const { client } = this.#target;
    if (client === undefined) throw new Error("node.client needs a module as the --system");
    return new Proxy({}, {
      get: (_, name) => {
        const member = Reflect.get(client, name);
        if (typeof member !== "function") return member;
        return (...args: unknown[]) => this.#callClient(() => member.apply(client, args));
      },
    });
  }

  #callClient(call: () => unknown): unknown {
    const fail = (cause: unknown) => {
      if (Object(cause).notApplied === true) this.possibleWrites--;
      this.clientErrors.add(cause);
      this.#target.onClientError?.();
      throw cause;
    };
    this.possibleWrites++;
    try {
      const result = call();
      const isPending = typeof Object(result).then === "function";
      return isPending ? withClientTimeout(result as PromiseLike<unknown>).catch(fail) : result;
    } catch (cause) {
      return fail(cause);
    }
  }

  /** It is a field, so that a module can destructure it. */
  readonly request = async (
    method: string,
    path: string,
    { json, body, headers }: HttpOptions = {},
  ): Promise<HttpResponse> => {
    if (!path.startsWith("/")) throw new Error(`a path must start with a slash: got ${path}`);
    // An invalid request is the module's fault, so it is built before the system can be blamed.
    const request = new Request(`http://${this.address}${path}`, {
      method,
      headers: {
        "Pontoon-Timeout-Ms": String(SERVER_TIMEOUT_MS),
        ...json !== undefined && { "Content-Type": "application/json" },
        ...headers,
      },
      body: json === undefined ? body ?? null : JSON.stringify(json),
    });
    const writes = Number(!["GET", "HEAD"].includes(request.method));
    this.possibleWrites += writes;
    let response: Response;
    let text: string;
    try {
      const signal = AbortSignal.timeout(CLIENT_TIMEOUT_MS);
      response = await fetch(request, { signal, client: UNPOOLED_CLIENT });
      text = await response.text();
    } catch (cause) {
      const { wasSent, error } = networkError(cause);
      if (!wasSent) this.possibleWrites -= writes;
      throw new SystemError(error);
    }
    const { status } = response;
    this.responses.push(response.headers);
    this.statements.push(...decodeStatements(response.headers));
    if (REFUSED.includes(status)) this.possibleWrites -= writes;
    if (REFUSED.includes(status) || status >= 500) {
      throw new SystemError(`${status}${findErrorCode(text)}`);
    }
    const parse = () => {
      try {
        return JSON.parse(text);
      } catch {
        throw new SystemError(`${status} with a body that is not JSON`);
      }
    };
    return { status, headers: response.headers, text, json: parse };
  };
}

/** Returns the applied index and the partition of an operation that was one request. */
function findPosition([only, other]: readonly Headers[]): { applied?: number; partition?: string } {
  if (only === undefined || other !== undefined) return {};
  const [applied, partition] = [only.get("Pontoon-Applied"), only.get("Pontoon-Partition")];
  return { ...applied !== null && { applied: Number(applied) }, ...partition && { partition } };
}

/** Performs `input` on `target`. Rejects if the module's own code fails. */
export async function performOperation<Input extends Op>(
  workload: Pick<Workload<Input>, "perform" | "reads">,
  input: Input,
  target: Target,
): Promise<Performed> {
  const node = new TrackedConnection(target);
  const { statements } = node;
  try {
    const output = (await workload.perform(input, node) ?? null) as Json;
    return { outcome: { type: "ok", output, ...findPosition(node.responses) }, statements };
  } catch (cause) {
    const { outcome } = Object(cause);
    const isSystems = cause instanceof SystemError || node.clientErrors.has(cause);
    if (!isSystems && outcome !== "none" && outcome !== "unknown") throw cause;
    const hadNoEffect = workload.reads?.includes(input.f) ||
      (isSystems ? node.possibleWrites === 0 : outcome === "none");
    const error = describeError(cause);
    return { outcome: { type: hadNoEffect ? "fail" : "info", error }, statements };
  }
}
