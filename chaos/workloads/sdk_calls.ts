// Runs calls as interactive transactions of Pontoon's SDK (`kv.transact`). The SDK is a client like
// any other, and its public entry point is the only part of the product that a workload imports.

import type { Json, TxnInput, TxnOutput, TxnStepResult } from "../../checker/mod.ts";
import type { Kv, Transaction } from "../../src/client/mod.ts";
import { ContractError } from "../systems/api_probe.ts";
import { type Session, UNPOOLED_CLIENT } from "./session.ts";
import { type GroupTxn, keyIn } from "./txn_calls.ts";
import type { Call, Outcome } from "./types.ts";

/** Placeholder for the address of a client's node, which is never resolved. */
const PROXY = "http://node.invalid";
const TIMEOUT_MS = 2500;
/** Maximum number of attempts under one idempotency key. */
const ATTEMPTS_MAX = 4;
/** TTL of an idempotency key, which no clock fault reaches. */
const RECEIPT_TTL_MS = 30 * 86_400_000;

/** One SDK client for each node. */
export class SdkClients {
  readonly #clients = new Map<string, NodeClient>();

  /**
   * Builds a call whose output is the result of `callback`. If `persists`, the call is retried
   * under an idempotency key in its group.
   */
  call(
    kind: string,
    input: { readonly group: string },
    persists: boolean,
    callback: (tx: Transaction) => Promise<unknown>,
  ): Call {
    const perform = async (session: Session): Promise<Outcome> => {
      const { PontoonError } = await import("../../src/client/mod.ts");
      const idempotencyKey = keyIn(input.group, `~receipt/${session.id}`);
      const options = persists ? { idempotencyKey, idempotencyTtlMs: RECEIPT_TTL_MS } : {};
      let worst: Outcome | undefined;
      do {
        const { name, http } = session.nextNode();
        try {
          const output = await this.#clientOf(http).transact(callback, options);
          return { type: "ok", output: output as Json };
        } catch (cause) {
          if (!(cause instanceof PontoonError)) throw cause;
          const { code, status, outcome } = cause;
          if (status === 400) throw new ContractError(`${name}, transact`, "200", cause.message);
          const type = outcome === "none" ? "fail" : "info";
          if (worst?.type !== "info") worst = { type, error: status ? `${status} ${code}` : code };
        }
      } while (persists && session.attempts < ATTEMPTS_MAX && !session.isStopped);
      return worst;
    };
    return { kind, input: input as Json, perform };
  }

  /** Builds the call that equals `txnCall`. Its reads are separate requests. */
  txnCall(kind: string, input: GroupTxn, persists: boolean): Call {
    return this.call(kind, input, persists, (tx) => runTxn(tx, input));
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#clients.values()].map((client) => client.close()));
  }

  #clientOf(address: string): NodeClient {
    if (!this.#clients.has(address)) this.#clients.set(address, new NodeClient(address));
    return this.#clients.get(address)!;
  }
}

/**
 * An SDK client that uses its node as a proxy in front of an unreachable cluster. Otherwise the SDK
 * would route to the leaders, and never ask a follower or an isolated node.
 */
class NodeClient {
  #kv: Promise<Kv> | undefined;
  /** Ends the calls in flight when a connection fails, so that they do not wait for a restart. */
  #down = new AbortController();

  constructor(readonly address: string) {}

  async transact<T>(callback: (tx: Transaction) => Promise<T>, options: object): Promise<T> {
    const { signal } = this.#down;
    const { connect } = await import("../../src/client/mod.ts");
    const settings = { timeoutMs: TIMEOUT_MS, fetch: this.#fetch, fetchMayResend: false };
    this.#kv ??= connect(PROXY, settings).catch((cause) => {
      this.#kv = undefined;
      throw cause;
    });
    return await (await this.#kv).transact(callback, { ...options, signal });
  }

  async close(): Promise<void> {
    await (await this.#kv)?.close();
  }

  readonly #fetch: typeof fetch = async (input, init) => {
    const url = String(input);
    if (!url.startsWith(PROXY)) throw new TypeError("connection refused");
    try {
      const target = url.replace(PROXY, `http://${this.address}`);
      return await fetch(target, { ...init, client: UNPOOLED_CLIENT });
    } catch (cause) {
      if (!init?.signal?.aborted) {
        const down = this.#down;
        this.#down = new AbortController();
        // The SDK must see the error first, to learn whether the request was sent.
        setTimeout(() => down.abort());
      }
      throw cause;
    }
  };
}

/** Runs a transaction that compares existence or equality, and only gets and puts. */
async function runTxn(tx: Transaction, input: TxnInput): Promise<TxnOutput> {
  let succeeded = true;
  for (const compare of input.if ?? []) {
    const value = await tx.get(compare.key);
    succeeded &&= compare.target === "exists"
      ? (value !== undefined) === compare.exists
      : compare.target === "value" && value === compare.value;
  }
  const results: TxnStepResult[] = [];
  for (const step of (succeeded ? input.then : input.else) ?? []) {
    if (step.kind === "put") {
      tx.set(step.key, step.value);
      results.push({});
    } else if (step.kind === "get") {
      const value = await tx.get<Json>(step.key);
      results.push(value === undefined ? { found: false } : { found: true, value });
    } else throw new TypeError(`Cannot run ${step.kind} through the SDK`);
  }
  return { succeeded, results };
}
