// Converts a history to Jepsen's EDN format: one map per event, with `:index`, `:time` (in
// nanoseconds), `:process`, `:type`, `:f` and `:value`. These follow the conventions of Jepsen's
// workloads (`jepsen.ts`). The extra `:input` and `:output` keys let the checker read the history
// back without loss.
//
// Releases up to 0.2 wrote other values for `:type`, `:f` and `:value`. Where these differ, the map
// repeats them under the string keys "type", "f" and "value". Jepsen's tools ignore those keys. The
// checkers of those releases do not tell a string from a keyword, and take the later entry.

import { isModulePath } from "../systems/capabilities.ts";
import type { RecordedCall } from "../workloads/types.ts";
import { type JepsenCall, Keyword, translateToJepsen } from "./jepsen.ts";

/** Formats a value as EDN. */
function edn(value: unknown): string {
  if (value === null || value === undefined) return "nil";
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value !== "object") return String(value);
  if (value instanceof Keyword) return `:${value.name}`;
  if (value instanceof Set) return `#{${[...value].map(edn).join(" ")}}`;
  if (value instanceof Map) {
    return `{${[...value].map((pair) => pair.map(edn).join(" ")).join(", ")}}`;
  }
  if (Array.isArray(value)) return `[${value.map(edn).join(" ")}]`;
  return `{${formatEntries(value, formatKey).join(", ")}}`;
}

function formatEntries(fields: object, format: (key: string) => string): string[] {
  return Object.entries(fields).filter(([, field]) => field !== undefined)
    .map(([key, field]) => `${format(key)} ${edn(field)}`);
}

/** Formats a map key as a keyword if possible, otherwise as a string. */
function formatKey(key: string): string {
  return /^[A-Za-z][\w-]*$/.test(key) ? `:${key}` : JSON.stringify(key);
}

function toKeyword(name: string): Keyword {
  return new Keyword(name.replaceAll(" ", "-"));
}

interface Event {
  readonly process: number | string;
  readonly type: string;
  readonly f?: string;
  readonly value?: unknown;
  readonly input?: unknown;
  readonly kind?: string;
  readonly workload?: string;
  readonly output?: unknown;
  readonly node?: string;
  readonly error?: string;
  readonly applied?: number;
  readonly partition?: string;
  readonly timeMs: number;
}

/** Returns `:type`, `:f` and `:value` as releases up to 0.2 wrote them. */
function listReleasedFields({ type, output }: Event, { input }: RecordedCall): object {
  const { f = "unknown", key, value: written } = (input ?? {}) as Record<string, unknown>;
  const isObject = typeof output === "object" && !Array.isArray(output);
  const read = isObject ? (output as { value?: unknown } | null)?.value : output;
  const value = (type === "ok" && written === undefined ? read : written) ?? null;
  // Those checkers take the value of such a completion for the stored value, even if it is a tuple.
  const isStored = type === "ok" && (f === "cas" || f === "write");
  return {
    type: new Keyword(type),
    f: toKeyword(String(f)),
    value: key === undefined || isStored ? value : [key, value],
  };
}

/** Translates a call of a user's workload, whose fields follow no convention that the runner knows. */
function translatePlainly({ input, outcome }: RecordedCall): JepsenCall {
  const { f, ...fields } = input as { readonly f: string };
  return { f, invoked: fields, ...outcome?.type === "ok" && { completed: outcome.output } };
}

/**
 * Converts the lines of `history.ndjson` to lines of EDN, one at a time.
 *
 * @param calls the calls that the lines invoke, in order. An invocation's form depends on its outcome.
 * @param ofRun the workload of the events that name none
 */
export function* convertToEdn(
  lines: Iterable<string>,
  calls: readonly RecordedCall[],
  ofRun = "",
): Generator<string> {
  const isUsers = ({ workload = ofRun }: RecordedCall) => isModulePath(workload);
  const translateBuiltIn = translateToJepsen(calls.filter((call) => !isUsers(call)));
  const translate = (call: RecordedCall) =>
    (isUsers(call) ? translatePlainly : translateBuiltIn)(call);
  const uninvoked = calls.values();
  const open = new Map<Event["process"], RecordedCall>();
  let index = 0;
  for (const line of lines) {
    const event: Event = JSON.parse(line);
    const { process, type, input, node, output, error, applied, partition, workload } = event;
    if (type === "invoke") open.set(process, uninvoked.next().value!);
    const recorded = open.get(process);
    if (type !== "invoke") open.delete(process);
    const call = recorded && translate(recorded);
    const answered = type === "ok" && call?.isRejected || undefined;
    const { f = event.f, invoked = event.value, completed = invoked } = call ?? {};
    const fields: Record<string, unknown> = {
      index: index++,
      time: Math.round(event.timeMs * 1e6),
      process: typeof process === "number" ? process : new Keyword(process),
      type: new Keyword(answered ? "fail" : type),
      f: toKeyword(f!),
      value: (type === "ok" && !answered ? completed : invoked) ?? null,
      ...{ input, node, output, error, answered, applied, partition, workload },
    };
    const released = Object.entries(
      recorded && !isUsers(recorded) ? listReleasedFields(event, recorded) : {},
    )
      .filter(([name, field]) => edn(field) !== edn(fields[name]));
    const entries = [
      ...formatEntries(fields, formatKey),
      ...formatEntries(Object.fromEntries(released), JSON.stringify),
    ];
    yield `{${entries.join(", ")}}`;
  }
}
