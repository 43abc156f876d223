// Words the warnings about flags that have no effect, because the data directory has a cluster
// already. It performs no I/O.

import type { ClusterView } from "../../src/node/service.ts";
import type { ClusterOptions, ShapeFlag } from "./options.ts";
import { countLocalReadReplicas, countVoters, type Roster } from "./roster.ts";

const REMOVAL = "remove nodes with deno task cluster:remove";
const REMEDIES: Readonly<Record<ShapeFlag, string>> = {
  nodes: REMOVAL,
  "read-replicas": REMOVAL,
  partitions: "erase it with --fresh",
  replicas: "change that with deno task kv replicas",
};

/** Compares the flags with the cluster. `view` is undefined if the launcher lacks a token. */
export function describeOverriddenFlags(
  { givenShape }: ClusterOptions,
  roster: Roster,
  view: ClusterView | undefined,
): string[] {
  const actual: Record<ShapeFlag, number | undefined> = {
    nodes: countVoters(roster),
    "read-replicas": countLocalReadReplicas(roster),
    partitions: view?.routing.length,
    replicas: view?.copies,
  };
  return [...givenShape].filter(([flag, count]) => count !== actual[flag]).map(([flag, count]) =>
    `warning: --${flag} ${count} has no effect, because the existing cluster has ` +
    `${actual[flag] ?? "its own number"}; ${REMEDIES[flag]}, or choose another --data`
  );
}
