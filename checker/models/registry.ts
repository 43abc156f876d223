// Registry of the built-in models, which the command line and worker threads look up by name.

import { parseJson } from "../history/numbers.ts";
import type { Json } from "../history/types.ts";
import { appendKv, appendKvWhole } from "./append_kv.ts";
import { fifoQueue, mutex } from "./collections.ts";
import { kv } from "./kv.ts";
import { kvTxn } from "./kv_txn.ts";
import type { AnyModel, AnyNondeterministicModel } from "./model.ts";
import { multiRegister } from "./multi_register.ts";
import { casRegister, register } from "./register.ts";
import { set } from "./set.ts";
import { bankFromInit, counter, totalQueue } from "./aggregate_checkers.ts";
import { fieldsOf, show } from "./values.ts";

/** Serializable reference to a built-in model and its initial value. */
export interface ModelReference {
  readonly name: string;
  readonly init?: Json;
}

type Factory = (init: Json | undefined) => AnyModel | AnyNondeterministicModel;

const FACTORIES: Readonly<Record<string, Factory>> = {
  "register": (init) => register(init ?? null),
  "cas-register": (init) => casRegister(init ?? null),
  "multi-register": (init) => multiRegister(requireMap("multi-register", init)),
  "append-kv": (init) => appendKv(requireString("append-kv", init)),
  "append-kv-whole": (init) => appendKvWhole(requireString("append-kv-whole", init)),
  "kv": (init) => kv(init ?? null),
  "kv-txn": (init) => kvTxn(init ?? null),
  "set": (init) => set(requireList("set", init)),
  "mutex": () => mutex(),
  "semaphore": () => mutex({ anyone: true }),
  "fifo-queue": (init) => fifoQueue(requireList("fifo-queue", init)),
  "total-queue": () => totalQueue(),
  "counter": (init) => counter(requireNumber("counter", init)),
  "bank": bankFromInit,
};

export const MODEL_NAMES: readonly string[] = Object.keys(FACTORIES);

/** Returns whether the built-in model `name` accepts an initial value. */
export function takesInit(name: string): boolean {
  return FACTORIES[name]?.length === 1;
}

/**
 * Creates the built-in model that `reference` names.
 *
 * @throws TypeError if the model does not exist or `init` is invalid for it.
 */
export function modelNamed(reference: ModelReference): AnyModel | AnyNondeterministicModel {
  const factory = FACTORIES[reference.name];
  if (factory === undefined) {
    throw new TypeError(
      `unknown model "${reference.name}": choose one of ${MODEL_NAMES.join(", ")}`,
    );
  }
  return factory(reference.init);
}

/**
 * Parses a reference such as `cas-register`, `cas-register(init=0)` or
 * `multi-register(init={x:0,y:0})`.
 */
export function parseModelReference(text: string): ModelReference {
  const match = /^\s*([\w-]+)\s*(?:\(\s*init\s*=([\s\S]*)\))?\s*$/.exec(text);
  if (match === null) throw new TypeError(`invalid model reference: ${JSON.stringify(text)}`);
  const [, name, init] = match;
  return init === undefined ? { name: name! } : { name: name!, init: parseLooseJson(init) };
}

/**
 * Parses JSON in which object keys and single-word strings may be unquoted, and `nil` means null.
 */
export function parseLooseJson(text: string): Json {
  const quoted = text.replace(
    /"(?:[^"\\]|\\.)*"|-?\d[\w.+-]*|[A-Za-z_][\w-]*/g,
    (word) =>
      /^["\d-]/.test(word) || ["true", "false", "null"].includes(word)
        ? word
        : word === "nil"
        ? "null"
        : JSON.stringify(word),
  );
  try {
    return parseJson(quoted);
  } catch {
    throw new TypeError(`not a JSON value: ${text}`);
  }
}

function requireMap(name: string, init: Json | undefined): Record<string, Json> {
  if (init === undefined || init === null) return {};
  const fields = fieldsOf(init);
  if (fields === undefined) {
    throw new TypeError(`the initial value of ${name} must be a map: got ${show(init)}`);
  }
  return fields as Record<string, Json>;
}

function requireList(name: string, init: Json | undefined): readonly Json[] {
  if (init === undefined || init === null) return [];
  if (!Array.isArray(init)) {
    throw new TypeError(`the initial value of ${name} must be a list: got ${show(init)}`);
  }
  return init;
}

function requireNumber(name: string, init: Json | undefined): number | undefined {
  if (init === undefined || init === null) return undefined;
  if (typeof init !== "number") {
    throw new TypeError(`the initial value of ${name} must be a number: got ${show(init)}`);
  }
  return init;
}

function requireString(name: string, init: Json | undefined): string {
  if (init === undefined || init === null) return "";
  if (typeof init !== "string") {
    throw new TypeError(`the initial value of ${name} must be a string: got ${show(init)}`);
  }
  return init;
}
