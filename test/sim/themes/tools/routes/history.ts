// Compares the output of `kv history` with the ledger of the source, and reverts some keys.

import { bytesFromLatin1, latin1FromBytes, utf8Bytes } from "../../../../../src/base/bytes.ts";
import { CUT_LAG_MS_MAX } from "../../../../../src/base/limits.ts";
import { decodeBase64 } from "../../../../../src/cli/format.ts";
import { REPOSITORY } from "../bucket.ts";
import type { Item, Version } from "../ledger.ts";
import { require, type Scene } from "../scene.ts";

/** Number of keys that are also listed on their own, and reverted. */
const KEYS_CHECKED = 6;

/** A line of `kv history -o json`. */
interface Row {
  readonly type: string;
  readonly key?: string;
  readonly key64?: string;
  readonly revision?: number;
  readonly wallMs: number;
  readonly fromMs?: number;
  readonly value?: unknown;
  readonly contentType?: string;
  readonly encoding?: string;
  readonly expiresAtMs?: number;
  readonly isLeased?: true;
}

/** A change of one key in the ledger. A deletion has no item. */
interface Change {
  readonly revision: number;
  readonly atMs: number;
  readonly item: Item | undefined;
}

function listChanges(versions: readonly Version[], key: string): Change[] {
  return versions.flatMap(({ items, revision, atMs }, i) => {
    const [before, item] = [versions[i - 1]?.items.get(key), items.get(key)];
    if (item?.revision === before?.revision) return [];
    return { revision: item?.revision ?? revision, atMs, item };
  });
}

const encodeKey = (key: string) => bytesFromLatin1(key).toBase64();

function decodeKey({ key = "", key64 }: Row): string {
  return latin1FromBytes(key64 === undefined ? utf8Bytes(key) : decodeBase64(key64));
}

/** `completeMs` is the time before which the repository has every write, apart from its gaps. */
export async function checkHistories(
  scene: Scene,
  flags: readonly string[],
  completeMs: number,
): Promise<void> {
  const { random, shell, source } = scene;
  const list = async (...args: string[]): Promise<Row[]> => {
    const { out } = await shell.retry(() =>
      shell.run(["history", REPOSITORY, ...flags, "-o", "json", ...args])
    );
    return out.trim().split("\n").map((line) => JSON.parse(line));
  };
  const histories = [...source.partitions].flatMap((partition) => {
    const versions = source.ledger.versions(partition);
    const keys = new Set<string>();
    for (const items of new Set(versions.map(({ items }) => items))) {
      for (const key of items.keys()) keys.add(key);
    }
    return [...keys].map((key) => ({ key, changes: listChanges(versions, key) }));
  });
  const allRows = (await list("--prefix", "")).map((row) => ({ row, key: decodeKey(row) }));
  for (const { key, changes } of histories) {
    const own = allRows.filter((one) => one.row.type === "gap" || one.key === key);
    checkRows(key, own.map(({ row }) => row), changes, completeMs);
  }
  const lasting = histories.filter(({ changes }) => !changes.at(-1)!.item?.expiresAtMs);
  const pools = [
    histories,
    lasting.filter(({ changes }) => changes.some(({ item }) => item === undefined)),
    lasting.filter(({ changes }) =>
      changes.some(({ item }) => item?.contentType.includes("x-redis"))
    ),
  ].filter(({ length }) => length > 0);
  for (let i = 0; i < KEYS_CHECKED && pools.length > 0; i++) {
    const { key, changes } = random.pick(pools[i % pools.length]);
    const rows = await list("--key64", encodeKey(key));
    checkRows(key, rows, changes, completeMs);
    await checkRevert(scene, flags, key, rows, changes);
  }
}

/** Requires that every listed change is true, and that a missing one lies in a listed gap. */
function checkRows(key: string, rows: Row[], changes: Change[], completeMs: number): void {
  const detail = (revision?: number) =>
    `${key} at ${revision}: ${
      JSON.stringify(rows.map((row) => ({ ...row, value: undefined }))).slice(0, 3000)
    }`;
  let lastRevision = 0;
  for (const row of rows) {
    const { type, revision, wallMs, value, contentType = "", encoding } = row;
    if (revision === undefined) continue;
    require(revision > lastRevision, "a history is in order", detail(revision));
    lastRevision = revision;
    const { item, atMs = 0 } = changes.findLast((change) => change.revision <= revision) ?? {};
    if (type !== "put") {
      // The ledger keeps an expired item.
      require(!item || !!item.expiresAtMs, "a listed deletion is true", detail(revision));
      continue;
    }
    if (item?.revision !== revision) {
      require(!!row.expiresAtMs, "a listed version has existed", detail(revision));
      continue;
    }
    require(atMs <= wallMs, "a version precedes its time", detail(revision));
    const expires = row.expiresAtMs !== undefined || row.isLeased === true;
    require(expires === !!item.expiresAtMs, "a version shows its expiry", detail(revision));
    if (typeof value !== "string" || /json/.test(contentType)) continue;
    const bytes = encoding ? Uint8Array.fromBase64(value) : utf8Bytes(value);
    require(latin1FromBytes(bytes) === item.value, "a version is exact", detail(revision));
  }
  for (const { revision, atMs } of changes) {
    if (atMs <= rows[0].wallMs || atMs >= completeMs) continue;
    if (rows.some((row) => row.revision === revision)) continue;
    const from = rows.findLastIndex((row) => row.revision! < revision);
    const to = rows.findIndex((row) => row.revision! > revision);
    const isInGap = rows.slice(from + 1, to < 0 ? undefined : to).some((
      { type, fromMs = 0, wallMs },
    ) => type === "gap" && fromMs - CUT_LAG_MS_MAX <= atMs && atMs <= wallMs);
    require(isInGap, "a history omits nothing silently", `${atMs} ${detail(revision)}`);
  }
}

/** Puts back a random version, first on top of a revision that the key does not have. */
async function checkRevert(
  { random, shell, source }: Scene,
  flags: readonly string[],
  key: string,
  rows: readonly Row[],
  changes: readonly Change[],
): Promise<void> {
  const before = source.ledger.items().get(key);
  const candidates = changes.filter(({ revision }) =>
    rows.some((row) => row.revision === revision)
  );
  // The ledger does not say whether a key with a TTL still exists.
  if (candidates.length === 0 || before?.expiresAtMs !== undefined) return;
  const { revision, item } = random.pick(candidates);
  const revert = (ifRevision: number) => [
    ...["history", REPOSITORY, ...flags, "-e", source.urls, "--revert", "--no-ttl"],
    ...["--revision", `${revision}`, "--if-revision", `${ifRevision}`],
    ...["--key64", encodeKey(key)],
  ];
  const isLeased = rows.some((row) => row.revision === revision && row.isLeased);
  const refusal = isLeased || /^\{(lock|election)\//.test(key) ? /Cannot put back/ : undefined;
  await shell.expectRefusal(revert((before?.revision ?? 0) + 1), refusal ?? /Nothing was written/);
  const read = () => source.ledger.items().get(key);
  require(read()?.revision === before?.revision, "a refused revert writes nothing", key);
  if (refusal !== undefined) return;
  // An attempt whose outcome was unknown may have succeeded.
  let attempts = 0;
  await shell.retry(
    () => (attempts++, shell.run(revert(before?.revision ?? 0))),
    ({ code }) => code === 4 && attempts > 1,
  );
  const describe = (one?: Item) => JSON.stringify([one?.value, one?.contentType]);
  require(
    describe(read()) === describe(item) && read()?.expiresAtMs === undefined,
    "a revert restores its version",
    `${key} at ${revision}: ${describe(read()).slice(0, 500)} for ${describe(item).slice(0, 500)}`,
  );
}
