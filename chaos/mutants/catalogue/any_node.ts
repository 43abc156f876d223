// Mutants that make a result depend on the node that a client reaches. Each restores a bug of
// version 0.3.0, which random seeds must find.

import type { Mutant } from "../types.ts";

export const ANY_NODE_MUTANTS: readonly Mutant[] = [
  {
    name: "cursor-works-only-at-its-issuer",
    breaks: "a SCAN continues at any node",
    theme: "api-model",
    file: "src/redis/cursors.ts",
    target: "    this.#cluster = cluster;\n    cluster?.peers.on(",
    replacement: "    this.#cluster = this.#random ? undefined : cluster;\n    cluster?.peers.on(",
  },
  {
    name: "loaded-script-stays-on-its-node",
    breaks: "EVALSHA works at any node",
    theme: "api-model",
    file: "src/redis/lua/cluster_scripts.ts",
    target: "this.#peers = peers;",
    replacement: "this.#peers = undefined;",
  },
  {
    name: "cut-off-node-keeps-tracked-caches",
    breaks: "cut-off-is-one-state",
    theme: "api-model",
    file: "src/redis/cut_off.ts",
    target: "if (!lost.isSubsetOf(before)) tracking.missed();",
    replacement: "if (!lost.isSubsetOf(before)) void tracking;",
  },
  {
    name: "cut-off-node-lets-requests-time-out",
    breaks: "cut-off-is-one-state",
    theme: "api-model",
    file: "src/node/routing/router.ts",
    target: "if (cutOff.rejects(operation.partition)) return",
    replacement: "if (cutOff.rejects(operation.partition) && leftMs < 0) return",
  },
  {
    name: "cut-off-node-keeps-watches-silent",
    breaks: "cut-off-is-one-state",
    theme: "api-model",
    file: "src/http/watch/watch_session.ts",
    target: "if (this.#host.isCutOff()) this.#fail(",
    replacement: "if (this.#host.isCutOff() && !CUT_OFF.isCutOff) this.#fail(",
  },
  {
    name: "stale-list-misses-own-write",
    breaks: "an SDK client reads its own writes",
    theme: "api-model",
    file: "src/client/list.ts",
    target: ".filter(([, index]) => index > 0);",
    replacement: ".filter(([, index]) => index < 0);",
  },
];
