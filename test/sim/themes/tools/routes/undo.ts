// Deletes or overwrites a prefix while a backup runs, and runs the undo that `kv history` prints,
// under faults and interruptions.

import { REPOSITORY } from "../bucket.ts";
import type { Items } from "../ledger.ts";
import { require, type Scene, withClient } from "../scene.ts";
import { sleep } from "../workload.ts";

/** The keys share a partition, so that an accident is one transaction, and is whole or absent. */
const PREFIX = "{undo}/";
/** Distance from a gap within which an accident may have no undo. */
const GAP_MARGIN_MS = 1900;

const describe = (items: Items, key: string) => {
  const item = items.get(key);
  return JSON.stringify([item?.value, item?.contentType, item?.expiresAtMs !== undefined]);
};

export async function undoAccident(scene: Scene, flags: readonly string[]): Promise<void> {
  const { random, shell, source } = scene;
  const keys = Array.from({ length: 12 + random.int(30) }, (_, i) => `${PREFIX}${i}`);
  const [created, rewritten, ...others] = keys;
  const spared = `${PREFIX}spared`;
  const isDeletion = random.chance(0.5);
  await withClient(source, (kv) =>
    kv.txn({
      then: [rewritten, spared, ...others].map((key, i) => {
        return { op: "put", key, value: `old ${i}`, ttl: i % 3 === 2 ? 86_400 : undefined };
      }),
    }));
  const before = new Map(source.ledger.items());
  // A retry must not repeat the accident.
  const makeAccident = () =>
    withClient(source, (kv) =>
      kv.txn({
        if: [{ key: others[0], revision: before.get(others[0])!.revision }],
        then: keys.map((key) =>
          isDeletion ? { op: "delete", key } : { op: "put", key, value: "bad" }
        ),
      }));
  const accident = { fromMs: 0, toMs: 0 };
  const until = async () => {
    await sleep(2000);
    accident.fromMs ||= Date.now();
    await makeAccident();
    accident.toMs ||= Date.now();
    await withClient(source, (kv) => kv.set(rewritten, "later"));
    await sleep(3000);
  };
  const backup = ["backup", REPOSITORY, "-e", source.urls, "--continuous", ...flags];
  await shell.retry(() => shell.run(backup, { stop: { after: /is restorable from/, until } }));
  await withClient(source, (kv) => kv.set(spared, "later"));
  const spoiled = new Map(source.ledger.items());
  const listing = await shell.retry(() =>
    shell.run(["history", REPOSITORY, "-e", source.urls, ...flags, "--prefix", PREFIX])
  );
  const command = listing.err.match(/(?<=^ {2}kv )history .*$/gm)?.at(-1);
  if (command === undefined) {
    const text = listing.out + listing.err;
    const gaps = [...listing.out.matchAll(/^(\S+) .* gap .*since (\S+)\)$/gm)];
    const isAtGap = gaps.some(([, to, from]) =>
      Date.parse(from) - GAP_MARGIN_MS <= accident.toMs &&
      accident.fromMs <= Date.parse(to) + GAP_MARGIN_MS
    );
    return require(isAtGap, "an accident outside a gap has an undo", text);
  }
  const args = command.match(/'[^']*'|\S+/g)!.map((word) => word.replace(/^'(.*)'$/, "$1"));
  await shell.retry(() => shell.run(args, { steps: 40 }));
  const after = source.ledger.items();
  for (const key of [created, rewritten, spared, ...others]) {
    const wanted = describe(key === rewritten || key === spared ? spoiled : before, key);
    const detail = `${key} is ${describe(after, key)}, not ${wanted}: ${listing.out}`;
    require(describe(after, key) === wanted, "an undo restores what was there", detail);
  }
}
