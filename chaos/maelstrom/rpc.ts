// RPC client and error codes of the Maelstrom protocol (see `doc/protocol.md` in Maelstrom).

import type { Fields } from "./json.ts";
import { asObject, parseJson } from "./json.ts";
import type { Message, Network } from "./network.ts";

/**
 * Definite errors: the operation did not and will not take effect. All other codes are indefinite.
 */
const DEFINITE: Readonly<Record<number, string>> = {
  1: "node not found",
  10: "not supported",
  11: "temporarily unavailable",
  12: "malformed request",
  14: "aborted",
  20: "key does not exist",
  21: "key already exists",
  22: "precondition failed",
  30: "transaction conflict",
};
const INDEFINITE: Readonly<Record<number, string>> = { 0: "timeout", 13: "crash" };

export const NOT_SUPPORTED = 10;
export const KEY_MISSING = 20;
export const PRECONDITION_FAILED = 22;

export function isDefinite(code: number): boolean {
  return Object.hasOwn(DEFINITE, code);
}

export function errorText({ code, text }: Fields): string {
  const name = DEFINITE[Number(code)] ?? INDEFINITE[Number(code)] ?? "custom error";
  return `error ${code}, ${name}${typeof text === "string" && text !== "" ? `: ${text}` : ""}`;
}

interface Waiting {
  readonly resolve: (response: Fields | undefined) => void;
  readonly reject: (cause: Error) => void;
}

/** The RPC clients on a network. Matches responses to requests by client ID and `msg_id`. */
export class Clients {
  readonly #network: Network;
  readonly #waiting = new Map<string, Waiting>();
  readonly #lastIds = new Map<string, number>();
  #failure: Error | undefined;
  #count = 0;

  constructor(network: Network) {
    this.#network = network;
  }

  /** Registers a new client and returns its ID. */
  open(): string {
    const client = `c${this.#count++}`;
    this.#network.attach(client, (message) => this.#take(message));
    return client;
  }

  /** Rejects all pending and future requests with `cause`. */
  fail(cause: Error): void {
    this.#failure ??= cause;
    for (const { reject } of this.#waiting.values()) reject(cause);
    this.#waiting.clear();
  }

  /** Resolves to the response body, or to undefined on timeout. Rejects after {@linkcode fail}. */
  ask(
    client: string,
    node: string,
    body: Fields,
    timeoutMs: number,
  ): Promise<Fields | undefined> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    const id = (this.#lastIds.get(client) ?? 0) + 1;
    this.#lastIds.set(client, id);
    const place = `${client} ${id}`;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => settle(() => resolve(undefined)), timeoutMs);
      const settle = (end: () => void) => {
        clearTimeout(timer);
        this.#waiting.delete(place);
        end();
      };
      this.#waiting.set(place, {
        resolve: (response) => settle(() => resolve(response)),
        reject: (cause) => settle(() => reject(cause)),
      });
      const message = { src: client, dest: node, body: { ...body, msg_id: id } };
      this.#network.send({
        src: client,
        dest: node,
        type: String(body.type),
        text: JSON.stringify(message),
      });
    });
  }

  #take({ dest, text }: Message): void {
    const body = asObject(asObject(parseJson(text))?.body);
    // Late and duplicate responses are dropped.
    if (body !== undefined) this.#waiting.get(`${dest} ${body.in_reply_to}`)?.resolve(body);
  }
}
