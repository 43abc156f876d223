// The `set` workload. Each element is a key in the set's key group. Adds and removes are single-key
// requests whose status shows whether the set changed, and a read is a transaction over all
// possible elements.
//
// Each element is added and removed at most once, and exhausted sets are replaced. This keeps
// histories with many indeterminate outcomes checkable.
//
// It is written against the public interface, and is an example of a workload with a model.

import { type AnyModel, set } from "../../checker/mod.ts";
import { draw } from "../base/random.ts";
import type { HistoryEntry, Workload } from "../workload_module.ts";
import { expectStatus, startBuiltIn, toBuiltInCall } from "./module/built_in.ts";
import type { WorkloadDefinition } from "./types.ts";

/** Elements per set. A read names all of them, and a transaction is limited to 128 operations. */
const ELEMENTS = 16;
const READS_MAX = 24;

/** Returns the checker's set model, partitioned by set name. Inputs are `{f, set, value}`. */
function setsByName(): AnyModel {
  const one: AnyModel = set();
  return {
    ...one,
    partition: ({ input }) => input.set,
    describe: (operation) => `${operation.input.set}: ${one.describe(operation)}`,
  };
}

/** For each operation, the method on the element's key, the status that means true, and the others. */
const REQUESTS = {
  add: ["PUT", 201, 200, 204],
  remove: ["DELETE", 200, 404],
  contains: ["GET", 200, 404],
} as const;

interface SetOp {
  readonly f: keyof typeof REQUESTS | "read";
  readonly set: string;
  readonly value?: number;
}

const ALL_ELEMENTS = Array.from({ length: ELEMENTS }, (_, i) => i);

function listSets(history: readonly HistoryEntry<SetOp>[]): string[] {
  return [...new Set(history.map(({ input }) => input.set))];
}

const sets: Workload<SetOp, boolean | number[]> = {
  kinds: ["add", "remove", "contains", "read"],
  reads: ["contains", "read"],
  model: setsByName(),
  *generate({ keys, random }) {
    let begun = 0;
    // `readsLeft` counts the read-only calls that remain before the set may be replaced.
    const begin = () => (
      { set: `set${begun++}`, added: 0, removable: [] as number[], readsLeft: READS_MAX }
    );
    const active = Array.from({ length: keys }, begin);
    for (;;) {
      const at = draw(random, active.length);
      const [own, dice] = [active[at]!, random()];
      const { set, removable } = own;
      if (dice < 0.3 && own.added < ELEMENTS) {
        removable.push(own.added);
        yield { f: "add", set, value: own.added++ };
      } else if (dice < 0.5 && removable.length > 0) {
        yield { f: "remove", set, value: removable.splice(draw(random, removable.length), 1)[0] };
      } else {
        if (--own.readsLeft < 0 && own.added === ELEMENTS) active[at] = begin();
        yield dice < 0.7
          ? { f: "contains", set, value: draw(random, ELEMENTS) }
          : { f: "read", set };
      }
    }
  },
  async perform({ f, set, value }, node) {
    if (f === "read") {
      const then = ALL_ELEMENTS.map((element) => ({ op: "get", key: `{${set}}e${element}` }));
      const response = await node.request("POST", "/txn", { json: { if: [], then, else: [] } });
      const { results } = expectStatus(response, "/txn", [200]).json();
      return ALL_ELEMENTS.filter((element) => results[element].revision > 0);
    }
    const [method, ...statuses] = REQUESTS[f];
    const path = `/key/${encodeURIComponent(`{${set}}e${value}`)}`;
    const response = await node.request(method, path, f === "add" ? { json: value } : {});
    return expectStatus(response, path, statuses).status === statuses[0];
  },
  finalReads: (history) => listSets(history).map((set) => ({ f: "read", set })),
  finalWrites: (history) =>
    listSets(history).flatMap((set) => ALL_ELEMENTS.map((value) => ({ f: "add", set, value }))),
};

export const setWorkload: WorkloadDefinition = {
  name: "set",
  summary: "adds, removes and full reads of sets, with one key per element",
  needs: ["kv", "txn"],
  kinds: sets.kinds,
  start: (settings) => ({
    ...startBuiltIn(sets, settings),
    readBack({ input }) {
      const { set, value } = input as unknown as SetOp;
      return toBuiltInCall(
        sets,
        value === undefined ? { f: "read", set } : { f: "contains", set, value },
      );
    },
  }),
};
