// Wraps a Maelstrom RPC as a workload call, and classifies its response as `ok`, `fail` or `info`.

import type { Json } from "../../checker/mod.ts";
import { ContractError } from "../systems/api_probe.ts";
import type { Call, Outcome } from "../workloads/types.ts";
import type { Fields } from "./json.ts";
import { errorText, isDefinite } from "./rpc.ts";

const TIMEOUT_MS = 5000;

export interface Rpc {
  /** Operation kind, for statistics. Default: the request's `type`. */
  readonly kind?: string;
  /** Value recorded in the history. */
  readonly value?: Json;
  readonly key?: Json;
  /** Request body, without `msg_id`. */
  readonly body: Fields;
  /** True if the request is read-only, so that a timeout counts as `fail`. Default: false. */
  readonly reads?: boolean;
  /** Index of the node to send the request to. Default: any node. */
  readonly at?: number;
  /** Default: 5 s. */
  readonly timeoutMs?: number;
  /** Description of the required response fields, for error messages. */
  readonly expected?: string;
  /** Extracts the output of a response, or undefined if it is malformed. Default output: null. */
  read?(response: Fields): Json | undefined;
  /** Returns an output for error codes that reveal state, such as "key does not exist". */
  readError?(code: number): Json | undefined;
}

/** Builds the error for a response that violates the protocol. */
function malformed(node: string, body: Fields, expected: string | undefined, response: Fields) {
  const fields = expected === undefined ? "" : `, ${expected}`;
  return new ContractError(
    `${node}, ${JSON.stringify(body)}`,
    `{"type": "${body.type}_ok"${fields}}`,
    JSON.stringify(response),
    "the node does not conform to the Maelstrom protocol",
  );
}

/** Classifies a response. Throws `ContractError` if it is not a valid response to `rpc`. */
export function classifyResponse(rpc: Rpc, node: string, response: Fields | undefined): Outcome {
  const { body, reads = false, read = () => null, readError } = rpc;
  if (response === undefined) return { type: reads ? "fail" : "info", error: "request timed out" };
  if (response.type === "error") {
    const code = Number(response.code);
    if (!Number.isInteger(code)) throw malformed(node, body, "or an error with a code", response);
    const reported = readError?.(code);
    if (reported !== undefined) return { type: "ok", output: reported };
    return { type: reads || isDefinite(code) ? "fail" : "info", error: errorText(response) };
  }
  const output = response.type === `${body.type}_ok` ? read(response) : undefined;
  if (output === undefined) throw malformed(node, body, rpc.expected, response);
  return { type: "ok", output };
}

/** Returns the `value` field of a call's input. */
export function inputValue({ input }: { readonly input: Json }): Json {
  return (input as Fields).value ?? null;
}

export function rpcCall(rpc: Rpc): Call {
  const { value, key, body, at, kind = String(body.type), timeoutMs = TIMEOUT_MS } = rpc;
  return {
    kind,
    input: {
      f: kind,
      ...(key === undefined ? {} : { key }),
      ...(value === undefined ? {} : { value }),
    },
    ...(at === undefined ? {} : { at }),
    async perform(session) {
      const { node, response } = await session.message(body, timeoutMs);
      return classifyResponse(rpc, node, response);
    },
  };
}
