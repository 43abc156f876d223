// Restores a backup, or one prefix of it, into a cluster that has other data and a live writer.

import { bytesFromLatin1 } from "../../../../../src/base/bytes.ts";
import { isWaiterKey } from "../../../../../src/base/lock_keys.ts";
import { EXIT } from "../../../../../src/cli/exit.ts";
import { checkCopy, type Expectation } from "../compare.ts";
import { leavingTarget, require, type Scene, withClient } from "../scene.ts";
import type { Result } from "../shell.ts";
import { FIXED_KEYS, sleep } from "../workload.ts";

const PREFIXES = [undefined, undefined, "", "fixed/", "plain/", "new/", "list/", "{", "twin/"];
const OWN_KEYS_MAX = 40;
const LIVE_WRITES_MAX = 30;

/**
 * Requires that a restore writes the selected keys of `expectation`, and changes no other key.
 *
 * @param command the arguments of a restore of the whole backup
 */
export async function restoreIntoLiveCluster(
  scene: Scene,
  command: readonly string[],
  expectation: Expectation,
): Promise<void> {
  const { random, shell, source, target } = scene;
  const prefix = random.pick(PREFIXES);
  const toPrefix = prefix !== undefined && random.chance(0.5) ? "restored/" : prefix ?? "";
  const args = [...command];
  if (prefix !== undefined) args.push("--prefix", prefix, "--to-prefix", toPrefix);
  const rename = (key: string) => {
    const name = key.startsWith(prefix ?? "") ? toPrefix + key.slice(prefix?.length) : undefined;
    return name !== undefined && isWaiterKey(name) ? undefined : name;
  };
  const { fromMs, toMs, states = (id) => source.ledger.during(id, fromMs, toMs) } = expectation;
  const listKeys = (read: typeof states) =>
    new Set(source.partitions.flatMap((id) => read(id).flatMap(({ items }) => [...items.keys()])));
  const restored = new Set([...listKeys(states)].map(rename));
  // The source has had these names too, but they are deleted, newer or outside the prefix.
  const everKeys = [...listKeys((id) => source.ledger.versions(id))];
  const own = [...new Set([...everKeys.flatMap((key) => rename(key) ?? []), ...everKeys])]
    .filter((key) => !restored.has(key) && !isWaiterKey(key)).slice(0, OWN_KEYS_MAX);
  const shared = FIXED_KEYS.flatMap((key) => random.chance(0.5) && rename(key) || []);
  await withClient(
    target,
    (kv) => Promise.all([...own, ...shared].map((key) => kv.set(bytesFromLatin1(key), "own"))),
  );
  // The backup has this key too, but the target's lease protects it.
  const leased = FIXED_KEYS.flatMap((key) => rename(key) ?? []).find((key) =>
    !shared.includes(key)
  );
  if (leased !== undefined) {
    const grant = { op: "grant", key: leased, ttl: 3600 } as const;
    const put = { op: "put", key: leased, value: "leased", lease: "new" } as const;
    await withClient(target, (kv) => kv.txn({ then: [grant, put] }));
  }
  const kept = new Map([...target.ledger.items()].filter(([key]) => !shared.includes(key)));
  const isEmpty = ({ code }: Result) => code === EXIT.notFound;
  await leavingTarget(scene, async () => {
    const dryRun = await shell.retry(
      () => shell.run([...args, "--dry-run", "-o", "json"]),
      isEmpty,
    );
    const isRight = isEmpty(dryRun) || JSON.parse(dryRun.out).overwritten === shared.length;
    require(isRight, "a dry run counts the overwritten keys", `${dryRun.out}, not ${shared}`);
  });
  const restoring = shell.retry(() => shell.run([...args, "--merge"], { steps: 50 }), isEmpty);
  let isOver = false;
  restoring.catch(() => {}).then(() => isOver = true);
  const live: string[] = [];
  while (!isOver && live.length < LIVE_WRITES_MAX) {
    const key = `${random.pick([toPrefix, ""])}live/${live.length}`;
    await withClient(target, (kv) => kv.set(key, "live"));
    live.push(key);
    await sleep(random.int(20));
  }
  await restoring;
  const lost = live.filter((key) => !target.ledger.items().get(key)?.value.includes("live"));
  require(lost.length === 0, "a tool keeps the writes of other clients", `${lost} changed`);
  checkCopy(scene, { ...expectation, rename, kept, ignores: (key) => live.includes(key) });
}
