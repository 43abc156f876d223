// Model of a set of JSON values, with one independent set per `key`.

import { isKnown, type Json, type Operation } from "../history/types.ts";
import { booleanResponse, type CollectionOperation, describe } from "./collections.ts";
import { ElementSet, hashOfAll } from "./element_set.ts";
import { byKey } from "./keyed.ts";
import type { Aspect, Model } from "./model.ts";
import { badFunction, canonical, show } from "./values.ts";

/** Maximum number of elements listed in the description of a state. */
const SHOWN_MAX = 20;

/** Cache of each read's elements and hash, because the search may try a read in many states. */
const reads = new WeakMap<Operation, { readonly elements: ReadonlySet<string>; hash: number }>();

function seenBy(
  operation: CollectionOperation,
): { readonly elements: ReadonlySet<string>; hash: number } {
  let seen = reads.get(operation);
  if (seen === undefined) {
    const elements = new Set((operation.output as readonly Json[]).map(canonical));
    reads.set(operation, seen = { elements, hash: hashOfAll(elements) });
  }
  return seen;
}

/** Returns whether the read returned each element of the set exactly once. */
function holds(state: ElementSet, operation: CollectionOperation): boolean {
  const { elements, hash } = seenBy(operation);
  if (hash !== state.hash || elements.size < (operation.output as Json[]).length) return false;
  for (const element of elements) if (!state.has(element)) return false;
  return true;
}

/**
 * Creates the model. `add` and `remove` may return a boolean that reports whether the set changed.
 * `contains` returns a boolean, and `read` returns the elements in any order. The state holds the
 * elements as canonical JSON strings.
 */
export function set(init: readonly Json[] = []): Model<ElementSet, CollectionOperation> {
  const initial = ElementSet.of(init.map(canonical));
  const observes = (operation: CollectionOperation) =>
    operation.input.f === "read" || operation.input.f === "contains" ||
    booleanResponse(operation) === false;
  const sets: Model<ElementSet, CollectionOperation> = byKey({
    name: "set",
    init: () => initial,
    hash: (state) => state.hash,
    equal: (a, b) => a.equals(b),
    step(state, operation) {
      const { f, value } = operation.input;
      if (f === "read") {
        return !isKnown(operation) || operation.output === undefined || holds(state, operation)
          ? state
          : undefined;
      }
      const element = canonical(value);
      const present = state.has(element);
      const response = booleanResponse(operation);
      if (f === "contains") {
        return response === undefined || response === present ? state : undefined;
      }
      const changes = f === "add" ? !present : present;
      if (response !== undefined && response !== changes) return undefined;
      if (!changes) return state;
      return f === "add" ? state.with(element) : state.without(element);
    },
    observes,
    setAccess(operation) {
      const { f, value } = operation.input;
      if (initial.size > 0) return undefined;
      if (f === "add") {
        return booleanResponse(operation) === false
          ? undefined
          : { kind: "add", element: canonical(value) };
      }
      if (f !== "read" || (isKnown(operation) && operation.output === undefined)) return undefined;
      const seen = isKnown(operation) ? operation.output as readonly Json[] : [];
      return { kind: "read", elements: new Set(seen.map(canonical)) };
    },
    aspects: byElement,
    unobserved,
    irrelevant: irrelevantAdds,
    validate(operation) {
      const wrong = badFunction(operation.input, ["add", "remove", "contains", "read"]);
      if (wrong !== undefined) return wrong;
      const { f, value } = operation.input;
      if (f === "read") {
        return isKnown(operation) && operation.output !== undefined &&
            !Array.isArray(operation.output)
          ? `a read must return the list of elements: got ${show(operation.output)}`
          : undefined;
      }
      const output = isKnown(operation) ? operation.output ?? true : true;
      // A history is validated before its `[key, value]` tuples are unwrapped, and again after.
      const isTuple = Array.isArray(value) && Array.isArray(output) && output[0] === value[0];
      const response = isTuple ? (output as readonly Json[])[1] : output;
      if (f === "contains" && typeof response !== "boolean") {
        return `contains must return true or false: got ${show(response)}`;
      }
      return value === undefined ? `${f} needs a value` : undefined;
    },
    describe,
    describeState(state) {
      const more = state.size - SHOWN_MAX;
      const shown = state.first(SHOWN_MAX).join(", ");
      return more > 0 ? `{${shown} and ${more} more}` : `{${shown}}`;
    },
  });
  return {
    ...sets,
    place: (history) => apart(sets.place!(history)),
    partition(operation) {
      const { partition } = operation;
      return isElement(partition) ? partition : sets.partition!(operation);
    },
  };
}

/** Describes a set to which elements were added, but that was not read afterwards. */
function unobserved(history: readonly CollectionOperation[]): string | undefined {
  const firstAdd = new Map<string, number>();
  const lastRead = new Map<string, number>();
  for (const operation of history) {
    if (!isKnown(operation)) continue;
    const { input: { f, key }, output, call } = operation;
    const name = key === undefined ? "the set" : `the set ${canonical(key)}`;
    const response = booleanResponse(operation);
    if (
      f === "read"
        ? output !== undefined
        : f === "add"
        ? response === false
        : response !== undefined
    ) {
      lastRead.set(name, Math.max(operation.return!, lastRead.get(name) ?? -Infinity));
    } else if (f === "add") firstAdd.set(name, Math.min(call, firstAdd.get(name) ?? Infinity));
  }
  const unread = [...firstAdd].find(([name, call]) => (lastRead.get(name) ?? -Infinity) < call);
  return unread && `${unread[0]} was never read after an element was added, so it was not checked`;
}

/** Prefix of the partition key for a single element. */
const ELEMENT = "element ";

function isElement(partition: unknown): partition is string {
  return typeof partition === "string" && partition.startsWith(ELEMENT);
}

/**
 * Gives each element a separate partition if its set is never read in full, so that elements are
 * independent.
 */
function apart(history: readonly CollectionOperation[]): readonly CollectionOperation[] {
  const name = ({ input: { key, value } }: CollectionOperation) =>
    `${ELEMENT}${canonical(key === undefined ? [value!] : [value!, key])}`;
  const read = new Set(
    history.filter(({ input }) => input.f === "read").map(({ input }) => canonical(input.key ?? 0)),
  );
  return history.map((operation) => {
    const partition = read.has(canonical(operation.input.key ?? 0)) ? undefined : name(operation);
    return partition === operation.partition ? operation : { ...operation, partition };
  });
}

/**
 * Returns the indexes of adds of unknown outcome whose element appears in no completed read and no
 * boolean response. They can be dropped, because no read could succeed while the element was in the
 * set.
 */
function irrelevantAdds(operations: readonly CollectionOperation[]): readonly number[] {
  const needed = new Set<string>();
  for (const operation of operations) {
    if (!isKnown(operation)) continue;
    if (operation.input.f === "read") {
      for (const element of (operation.output ?? []) as readonly Json[]) {
        needed.add(canonical(element));
      }
    } else if (booleanResponse(operation) !== undefined) {
      needed.add(canonical(operation.input.value));
    }
  }
  return operations.flatMap((operation, position) =>
    !isKnown(operation) && operation.input.f === "add" &&
      !needed.has(canonical(operation.input.value))
      ? [position]
      : []
  );
}

/**
 * Projects the history onto each element. If the history is linearizable, so is every projection.
 */
function* byElement(operations: readonly CollectionOperation[]): Generator<Aspect> {
  const whole: number[] = [];
  const own = new Map<string, number[]>();
  operations.forEach((operation, i) => {
    if (operation.input.f === "read") {
      if (isKnown(operation) && operation.output !== undefined) whole.push(i);
      return;
    }
    const element = canonical(operation.input.value);
    const known = own.get(element);
    if (known === undefined) own.set(element, [i]);
    else known.push(i);
  });
  for (const element of whole.flatMap((i) => [...seenBy(operations[i]!).elements])) {
    if (!own.has(element)) own.set(element, []);
  }
  for (const [element, positions] of own) {
    const all = [...positions, ...whole].sort((a, b) => a - b);
    yield {
      about: element,
      positions: all,
      operations: all.map((i) => {
        const operation = operations[i]!;
        if (operation.input.f !== "read") return operation;
        const isThere = seenBy(operation).elements.has(element);
        return { ...operation, output: isThere ? [JSON.parse(element) as Json] : [] };
      }),
    };
  }
}
