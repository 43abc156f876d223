// Mutants of leases, steady time and incremental range deletion.

import type { Mutant } from "../types.ts";

const LEASES = "deno test -A --no-check test/store/leases_test.ts";
const CLEARINGS = "deno test -A --no-check test/store/range_deletions_test.ts";

export const LEASE_MUTANTS: readonly Mutant[] = [
  {
    name: "lease-ended-by-a-clock-put-right",
    breaks: "a lock has one holder, and a retried write takes effect once",
    seenIn: "leases measured by each leader's own wall clock",
    recipe: LEASES,
    file: "src/store/mutations.ts",
    target: "if (state.isFirstOfTerm && state.level >= Level.Leases) {",
    replacement: "if (state.isFirstOfTerm && state.level < Level.First) {",
  },
  {
    name: "steps-lost-in-snapshot",
    breaks: "equal state at equal index",
    seenIn: "a replicated counter that is missing from the snapshot",
    recipe: LEASES,
    file: "src/store/snapshot_decoder.ts",
    target: "this.#steps = { sumMs: reader.integer(), term: reader.integer() };",
    replacement: "this.#steps = { sumMs: 0 * reader.integer(), term: reader.integer() };",
  },
  {
    name: "ended-lease-renewed",
    breaks: "an expired lease is absent",
    seenIn: "leases that stay usable until they are reaped",
    recipe: LEASES,
    file: "src/store/mutations.ts",
    target: "for (const lease of [...state.leases.due(state.steadyMs)]) {",
    replacement: "for (const lease of [...state.leases.due(state.steadyMs - 150)]) {",
  },
  {
    name: "replaced-key-still-leased",
    breaks: "a plain write detaches its key from a lease",
    seenIn: "a lease's key list that only lease operations update",
    recipe: LEASES,
    file: "src/store/mutations.ts",
    target: "state.leases.detach(heap.pageOf(address).key(heap.offsetOf(address)));",
    replacement: "heap.pageOf(address).key(heap.offsetOf(address));",
  },
  {
    name: "clearing-takes-later-writes",
    breaks: "a range deletion removes only keys written before it",
    seenIn: "deleting whatever a paginated scan finds",
    recipe: CLEARINGS,
    file: "src/store/range_deletions.ts",
    target: "if (record.revision < id && isLiveAt(record, timeMs)) victims.push(last);",
    replacement: "if (id > 0 && isLiveAt(record, timeMs)) victims.push(last);",
  },
];
