// Route: `kv import --redis`, with the source's Redis frontend as the Redis server.

import { bytesFromLatin1, latin1FromBytes } from "../../../../../src/base/bytes.ts";
import { kindOf } from "../../../../../src/redis_data/codec.ts";
import { splitDatabaseKey } from "../../../../../src/redis_data/databases.ts";
import { replicasOf } from "../../../world/cluster_state.ts";
import { checkCopy } from "../compare.ts";
import type { Items } from "../ledger.ts";
import { maybe, occupyTarget, type Scene } from "../scene.ts";
import type { Result } from "../shell.ts";

/** Commands that operators disable, and for which the import has a fallback. */
const OPTIONAL_COMMANDS = [["INFO"], ["INFO", "CLUSTER"], ["MULTI"], ["MEMORY"]];

/** Returns a function that makes the server reject `commands`, as `rename-command` does. */
function disable(commands: readonly string[]): (bytes: Uint8Array) => Uint8Array {
  return (bytes) => {
    let text = latin1FromBytes(bytes);
    for (const name of commands) text = text.replaceAll(`\n${name}\r`, `\nX${name.slice(1)}\r`);
    return bytesFromLatin1(text);
  };
}

/** Returns the terms of the source's replicas, which change with every new leader. */
function listTerms({ source }: Scene): string {
  return replicasOf(source.nodes).map(({ replica }) => replica.term).join();
}

export async function importFromRedis(scene: Scene): Promise<void> {
  const { shell, source, random, limits, workload } = scene;
  const disabled = OPTIONAL_COMMANDS.filter(() => random.chance(0.25)).flat();
  // Without `INFO`, the source looks like a Redis cluster, which has only database 0.
  const isCluster = disabled.includes("INFO") && !disabled.includes("CLUSTER");
  const database = isCluster ? 0 : random.pick([undefined, undefined, undefined, 0, 3]);
  const match = maybe(scene, 0.2, "--match", "*/0");
  const ifAbsent = maybe(scene, 0.2, "--if-absent");
  const rewrite = disable(disabled);
  let fromMs = Date.now();
  let kept: Items | undefined;
  // A key may be left out if it is named, and if a limit or the writers explain it.
  const hasLeftOut = ({ err }: Result) =>
    /import is incomplete/.test(err) &&
    err.split("\n").filter((line) => /skipped|missing|cannot/.test(line)).every((line) =>
      /kept changing|already existed/.test(line) ||
      /exceed the size limit/.test(line) && "IMPORT_MEMORY_BYTES_MAX" in limits
    );
  const last = await shell.retry(async (earlier) => {
    // The import has no checkpoint, and a second run would not delete what the first has copied.
    if (earlier.length > 0) await scene.replaceTarget();
    kept = ifAbsent.length > 0 ? await occupyTarget(scene, true) : undefined;
    fromMs = Date.now();
    const server = `${scene.hasTokens ? ":r%6fot@" : ""}${random.pick(source.nodes).name}:90`;
    const address = `redis://${server}${database === undefined ? "" : `/${database}`}`;
    const args = ["import", "--redis", address, "-e", scene.target.urls, ...match, ...ifAbsent];
    const terms = listTerms(scene);
    const result = await shell.run(args, {
      rewrite,
      steps: earlier.length === 0 ? 150 : undefined,
    });
    // The source balances its leaders without any fault, and a cluster client sees a failover.
    return isCluster && listTerms(scene) !== terms ? { ...result, isDisturbed: true } : result;
  }, hasLeftOut);
  await workload.stop();
  checkCopy(scene, {
    fromMs,
    toMs: last.endMs,
    scope: "key",
    expiry: "remaining",
    hasOnlyTtls: true,
    rename: (key) => {
      const split = splitDatabaseKey(key);
      if (match.length > 0 && !split.name.endsWith("/0")) return undefined;
      return database === undefined ? key : split.database === database ? split.name : undefined;
    },
    ignores: (key) => last.code !== 0 && last.err.includes(key),
    // Redis strings have no content type.
    isSameType: (a, b) => kindOf(a) === kindOf(b),
    kept,
  });
}
