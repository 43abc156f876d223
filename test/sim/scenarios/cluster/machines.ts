// Helpers for the scenarios in which machines come, go and fail.

import { findNewestMap } from "../../checks/healing.ts";

export const listRunning = ({ nodes }) => nodes.filter(({ process }) => process !== undefined);

/** Starts a new machine, which joins through the running ones. */
export function launch(cluster, machine, changes = {}) {
  const join = listRunning(cluster).map(({ config }) => config.peer);
  const node = cluster.join(machine);
  node.reconfigure({ join, ...changes });
  return node;
}

/** Returns the names of each group's voters, starting with the meta group. */
export function listVoters(cluster) {
  const { members, partitions } = findNewestMap(cluster.nodes);
  const nameOf = (id) => members.find(({ nodeId }) => nodeId === id).name;
  return partitions.map(({ replicas }) => replicas.map(({ nodeId }) => nameOf(nodeId)).sort());
}

/** Writes to every data partition through `node`, and returns those that fail. */
export async function listUnwritable(cluster, node) {
  const failed = [];
  for (let partition = 1; partition < listVoters(cluster).length; partition++) {
    const init = { method: "PUT", body: "x" };
    const response = await cluster.fetch(node, `/key/${cluster.findTag(partition)}`, init);
    if (!response.ok) failed.push(partition);
  }
  return failed;
}

export async function fetchJson(cluster, node, path) {
  return await cluster.scheduler.settle((await cluster.fetch(node, path)).json());
}

/** Replaces a method of a class with `wrap(original)`, until the result is disposed of. */
export function replaceMethod({ prototype }, name, wrap) {
  const original = prototype[name];
  prototype[name] = wrap(original);
  return { [Symbol.dispose]: () => void (prototype[name] = original) };
}
