// Selects the flags of `deno task node` that the launcher passes to every node. These are all flags
// except those that cannot work in a local cluster.

import { resolve } from "node:path";
import type { NODE_FLAGS } from "../../src/flags.ts";

type NodeFlag = keyof typeof NODE_FLAGS;

/** Flags that the launcher sets itself, or that need another value on each node. */
const PER_NODE_FLAGS: readonly string[] = [
  "name",
  "http",
  "peer",
  "redis-cluster",
  "advertise-http",
  "advertise-peer",
  "advertise-redis",
  "advertise-sentinel",
  "initial",
  "join",
  "role",
  "weight",
  "lifeline",
  "watchdog",
] satisfies NodeFlag[];
const TLS_FLAGS: readonly string[] = ["cert", "key", "ca"] satisfies NodeFlag[];
/** Flags that name a file, which the nodes need permission to read. */
const FILE_FLAGS: readonly string[] = [
  "token-file",
  "secret-file",
  "second-secret-file",
] satisfies NodeFlag[];

/** Returns a flag's words on the command line of a node. Throws if it cannot be passed on. */
export function forwardFlag(name: string, value: string | undefined): string[] {
  const flag = `--${name}`;
  const reject = (reason: string): never => {
    throw new Error(`Cannot use ${flag}: ${reason}; start each node with deno task node instead`);
  };
  if (PER_NODE_FLAGS.includes(name)) reject("all nodes would get the same value");
  if (TLS_FLAGS.includes(name)) reject("a local cluster has no TLS");
  if (value === undefined) return [flag];
  // A node rejects a separate word that starts with a dash.
  if (!FILE_FLAGS.includes(name)) {
    return value.startsWith("-") ? [`${flag}=${value}`] : [flag, value];
  }
  const path = resolve(value);
  if (path.includes(",")) reject("Deno's permissions cannot name a path with a comma");
  return [flag, path];
}

/** Returns the files that the forwarded flags name. */
export function listFlagFiles(words: readonly string[]): string[] {
  return words.filter((_, index) => FILE_FLAGS.some((name) => words[index - 1] === `--${name}`));
}
