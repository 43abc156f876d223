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

/** Returns the call of each event of a client. */
function pairEvents(events: readonly Event[]): Map<Event, RecordedCall> {
  const calls = new Map<Event, RecordedCall>();
  const open = new Map<number | string, RecordedCall>();
  events.forEach((event, call) => {
    const { process, type, input, kind, output, error, workload } = event;
    if (process === "nemesis") return;
    if (type === "invoke") open.set(process, { input, kind, call, workload } as RecordedCall);
    else Object.assign(open.get(process)!, { outcome: { type, output, error } });
    calls.set(event, open.get(process)!);
  });
  return calls;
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
 * Converts the lines of `history.ndjson` to EDN.
 *
 * @param ofRun the workload of the events that name none
 */
export function toEdn(lines: Iterable<string>, ofRun = ""): string {
  const events = [...lines].filter((line) => line !== "").map((line): Event => JSON.parse(line));
  const calls = pairEvents(events);
  const isUsers = ({ workload = ofRun }: RecordedCall) => isModulePath(workload);
  const translateBuiltIn = translateToJepsen(
    [...new Set(calls.values())].filter((call) => !isUsers(call)),
  );
  const translate = (call: RecordedCall) =>
    (isUsers(call) ? translatePlainly : translateBuiltIn)(call);
  return events.map((event, index) => {
    const { process, type, input, node, output, error, applied, partition, workload } = event;
    const call = calls.has(event) ? translate(calls.get(event)!) : undefined;
    const answered = type === "ok" && call?.isRejected || undefined;
    const { f = event.f, invoked = event.value, completed = invoked } = call ?? {};
    const fields: Record<string, unknown> = {
      index,
      time: Math.round(event.timeMs * 1e6),
      process: typeof process === "number" ? process : new Keyword(process),
      type: new Keyword(answered ? "fail" : type),
      f: toKeyword(f!),
      value: (type === "ok" && !answered ? completed : invoked) ?? null,
      ...{ input, node, output, error, answered, applied, partition, workload },
    };
    const released = Object.entries(
      call && !isUsers(calls.get(event)!) ? listReleasedFields(event, calls.get(event)!) : {},
    )
      .filter(([name, field]) => edn(field) !== edn(fields[name]));
    const entries = [
      ...formatEntries(fields, formatKey),
      ...formatEntries(Object.fromEntries(released), JSON.stringify),
    ];
    return `{${entries.join(", ")}}\n`;
  }).join("");
}
