// Route: `kv backup`, `kv verify`, and `kv restore` to a random restore point.

import { checkCopy, checkRevisions, drawExpiry, type Expectation } from "../compare.ts";
import type { Items } from "../ledger.ts";
import { splitsRevisions } from "../options.ts";
import {
  hasShortHistory,
  leavingTarget,
  maybe,
  occupyTarget,
  require,
  type Scene,
  withClient,
} from "../scene.ts";
import type { Result } from "../shell.ts";
import { FIXED_KEYS, sleep } from "../workload.ts";
import { restoreIntoLiveCluster } from "./live_restore.ts";

export const FILE = "data.kvb";
/** Maximum age of the last cut of an undisturbed `--follow`, if the data has changed since. */
const CUT_AGE_MS_MAX = 2500;
const DAMAGED = /block|not a backup|never finished/;

/** The facts that the operator knows about a backup file. */
interface Backup {
  /** Start of the first attempt, and end of the last. */
  readonly startMs: number;
  readonly endMs: number;
  /** Time before which the file has every write. */
  readonly completeMs: number;
  /** Whether the file must end with a consistent cut. */
  readonly hasCut: boolean;
  /** Whether changes and cuts were recorded all the time. */
  readonly isSteady: boolean;
  readonly isFinished: boolean;
  /** Standard output of the command that finished the file, if it exited with 0. */
  readonly report: string | undefined;
}

/** The part of the output of `kv verify -o json` that is used here. */
interface Summary {
  readonly content: { readonly lasting: { readonly hash: string } };
  readonly restorable: readonly { readonly fromMs: number; readonly toMs: number }[];
  readonly partitions: readonly {
    readonly partition: number;
    readonly applied: number;
    readonly changesTo: number;
    readonly copiedMs: number;
    readonly gone?: string;
  }[];
}

async function takeBackup(scene: Scene): Promise<Backup> {
  const { shell, source, machine, random, workload } = scene;
  const mode = random.pick(["plain", "plain", "no-changes", "timed", "timed", "endless"] as const);
  const followMs = random.pick([300, 1500, 3000]);
  const args = [
    ...["backup", FILE, "-e", source.urls, ...maybe(scene, 0.5, "-o", "json")],
    ...maybe(scene, 0.5, "--parallel", String(1 + random.int(3))),
    ...mode === "no-changes" ? ["--no-changes"] : [],
    ...mode === "timed" ? ["--follow", `${followMs}ms`] : mode === "endless" ? ["--follow"] : [],
  ];
  const startMs = Date.now();
  let stoppedMs = startMs;
  const until = () => sleep(followMs).then(() => void (stoppedMs = Date.now()));
  const stop = mode === "endless" ? { after: /recording changes/, until } : undefined;
  let isFinished = true;
  let isResumed = false;
  const isComplete = ({ err }: Result) => /already complete/.test(err);
  // No command has exited with 0, so the operator waits for the operating system to write the file.
  const flush = () =>
    [FILE, `${FILE}.partial`].filter((file) => machine.exists(file))
      .forEach((file) => machine.write(file, machine.read(file)));
  const last = await shell.retry(async (earlier) => {
    // The operator follows the advice to reduce the writes.
    if (earlier.filter(({ err }) => /keeps changing faster/.test(err)).length === 2) {
      await workload.stop();
    }
    if (earlier.length > 0 && machine.exists(FILE)) {
      await workload.write(random.int(4));
      const isTried = random.chance(0.3);
      if (isTried) flush();
      const used = isTried && await shell.run(["verify", FILE, "--unfinished"]);
      isFinished = !used || used.code !== 0;
      if (!isFinished) return used as Result;
      if (random.chance(0.2)) await shell.expectRefusal(args, /exists/);
    }
    const how = machine.exists(FILE) ? [random.chance(0.85) ? "--resume" : "--force"] : [];
    isResumed = how[0] === "--resume";
    const command = shell.run([...args, ...how], { steps: 120, stop });
    // The last cut should fall on a revision with several changes, which have not been read yet.
    if (splitsRevisions(scene.limits)) await workload.transactDuring(command);
    return await command;
  }, isComplete);
  if (isComplete(last)) flush();
  const mayMissCuts = last.isDisturbed || "BACKUP_FOLLOWER_PAUSES_MAX" in scene.limits;
  const isCurrent = isFinished && last.code === 0 && mode !== "no-changes";
  return {
    startMs,
    endMs: last.endMs,
    completeMs: !isCurrent
      ? startMs
      : last.isInterrupted
      ? last.startMs
      : Math.max(last.startMs + (mode === "timed" ? followMs : 0), stoppedMs),
    hasCut: isCurrent,
    isSteady: isCurrent && !isResumed && !mayMissCuts,
    isFinished,
    report: isFinished && last.code === 0 ? last.out : undefined,
  };
}

/** Requires that a copy of the file with one flipped bit, or without its end, is rejected. */
async function rejectDamage(scene: Scene): Promise<void> {
  const { machine, random, shell, target } = scene;
  const bytes = machine.read(FILE);
  const at = random.int(bytes.length);
  const isCut = random.chance(0.4);
  machine.write("bad.kvb", isCut ? bytes.slice(0, at) : bytes.with(at, bytes[at] ^ 1 << at % 8));
  const command = random.pick(["verify", "restore"]);
  await leavingTarget(
    scene,
    () => shell.expectRefusal([command, "bad.kvb", "-e", target.urls], DAMAGED),
  );
}

/** Draws the argument of `--at`, and returns it with the expected state of the target. */
function drawRestorePoint(
  scene: Scene,
  backup: Backup,
  { partitions, restorable }: Summary,
): { readonly at: string; readonly expectation: Expectation } {
  const { random, source: { ledger } } = scene;
  const hasGap = partitions.some(({ gone }) => gone !== undefined);
  const mayHaveGap = hasShortHistory(scene) && !backup.isFinished;
  require(!hasGap || mayHaveGap, "a backup records all changes", "the file has a gap");
  const { startMs: fromMs, endMs: toMs } = backup;
  const base = {
    fromMs,
    toMs,
    scope: "partition",
    expiry: "remaining",
    restartsLeases: true,
  } as const;
  const atRevisions = (revisions: ReadonlyMap<number, number>): Expectation => ({
    ...base,
    states: (
      id,
    ) => [ledger.versions(id).findLast(({ revision }) => revision <= revisions.get(id)!)!],
  });
  const kind = random.pick(["end", "end", "end", "copy", "index", "time", "time"]);
  if (kind === "copy") {
    const revisions = new Map(partitions.map(({ partition, applied }) => [partition, applied]));
    return { at: kind, expectation: { ...atRevisions(revisions), restartsLeases: false } };
  }
  if (kind === "index") {
    const revisions = new Map(partitions.map(({ partition, applied, changesTo }) => {
      const later = ledger.versions(partition).map(({ revision }) => revision)
        .filter((revision) => revision > applied && revision <= changesTo);
      return [partition, random.pick([applied, ...later])];
    }));
    const at = [...revisions].map(([id, index]) => `${id}:00${index}`).join();
    return { at, expectation: atRevisions(revisions) };
  }
  // The intervals before a gap must stay restorable too.
  const interval = kind === "time" && restorable.length > 0 ? random.pick(restorable) : undefined;
  if (interval !== undefined && backup.hasCut) {
    const copiedMs = interval.fromMs;
    const atMs = copiedMs + random.int(interval.toMs - copiedMs + 1);
    const oldestMs = backup.isSteady ? Math.max(fromMs, atMs - CUT_AGE_MS_MAX) : fromMs;
    const states = (id: number) => ledger.during(id, oldestMs, atMs + 1);
    const scope = backup.isSteady && atMs > copiedMs + CUT_AGE_MS_MAX ? "cluster" : "partition";
    return {
      at: new Date(atMs).toISOString(),
      expectation: { ...base, toMs: atMs, states, scope },
    };
  }
  const scope = backup.hasCut && !hasGap ? "cluster" : "partition";
  return {
    at: "end",
    expectation: { ...base, scope, fromMs: hasGap ? fromMs : backup.completeMs },
  };
}

/** Runs `kv restore` with `flags` until it succeeds. The target may hold an earlier attempt. */
export function restore(scene: Scene, flags: readonly string[]): Promise<Result> {
  const { shell, machine, target, random } = scene;
  return shell.retry(() => {
    const resumes = machine.exists(`${FILE}.restored`) && random.chance(0.9);
    const how = resumes ? ["--resume"] : target.ledger.items().size > 0 ? ["--merge"] : [];
    return shell.run(["restore", FILE, "-e", target.urls, ...flags, ...how], { steps: 50 });
  });
}

/** Requires that `kv verify --cluster` accepts the restored cluster, but not a changed one. */
async function verifyCluster(scene: Scene, flags: readonly string[]): Promise<void> {
  const { shell, source, target, random } = scene;
  const args = ["verify", FILE, "--cluster", "-e", target.urls, ...flags];
  const expires = [...target.ledger.items().values()].some(({ ttlMs }) => ttlMs !== undefined) ||
    source.partitions.flatMap((id) => source.ledger.versions(id))
      .some(({ items }) => items.values().some((item) => item.expiresAtMs !== undefined));
  await shell.retry(() => shell.run(args), ({ err }) => expires && /only in keys with/.test(err));
  const key = random.pick([...FIXED_KEYS, "own"]);
  await withClient(target, (kv) => kv.set(key, "changed"));
  await shell.expectRefusal(args, /differs from the backup in keys without/);
}

async function restoreAndCheck(scene: Scene, backup: Backup, summary: Summary): Promise<void> {
  const { shell, random, target } = scene;
  const { at, expectation: ofPoint } = drawRestorePoint(scene, backup, summary);
  const { flags: expiryFlags, expiry } = drawExpiry(scene);
  const expectation = { ...ofPoint, expiry };
  const flags = [...at === "end" ? [] : ["--at", at], ...backup.isFinished ? [] : ["--unfinished"]];
  if (random.chance(0.3)) {
    const command = ["restore", FILE, "-e", target.urls, ...flags, ...expiryFlags];
    return await restoreIntoLiveCluster(scene, command, expectation);
  }
  let kept: Items | undefined;
  if (random.chance(0.2)) {
    kept = await occupyTarget(scene, false);
    const args = ["restore", FILE, "-e", target.urls, ...flags];
    await leavingTarget(scene, () => shell.expectRefusal(args, /use --merge/));
  }
  const { err } = await restore(scene, [
    ...flags,
    ...expiryFlags,
    ...maybe(scene, 0.5, "--no-check"),
  ]);
  const claimsCut = !/^(copy$|\d+:)/.test(at) && !/no consistent snapshot/.test(err);
  checkCopy(scene, { ...expectation, ...claimsCut && { scope: "cluster" }, kept });
  checkRevisions(scene, kept);
  if (kept === undefined && random.chance(0.5)) await verifyCluster(scene, flags);
}

/** Requires that a run with `--force` that fails leaves a complete file. */
async function failToReplace(scene: Scene): Promise<void> {
  const { shell, source } = scene;
  const { code } = await shell.run(["backup", FILE, "--force", "-e", source.urls], { steps: 60 });
  // A run that is killed after its rename has replaced the file with a complete one.
  const isIntact = code === 0 || (await shell.run(["verify", FILE])).code === 0;
  require(isIntact, "a failed backup keeps the previous one", `exit code ${code}`);
}

export async function backUpAndRestore(scene: Scene): Promise<void> {
  const { shell, random } = scene;
  const backup = await takeBackup(scene);
  await scene.workload.stop();
  const unfinished = backup.isFinished ? [] : ["--unfinished"];
  const { out } = await shell.retry(() => shell.run(["verify", FILE, "-o", "json", ...unfinished]));
  const summary: Summary = JSON.parse(out);
  const { hash } = summary.content.lasting;
  const reported = backup.report?.replace(/"partitions":.*\],/, "") ?? hash;
  require(reported.includes(hash), "a file has one content hash", `${hash}, but ${reported}`);
  if (backup.isFinished && random.chance(0.4)) await rejectDamage(scene);
  await restoreAndCheck(scene, backup, summary);
  if (random.chance(0.6)) {
    await scene.replaceTarget();
    await restoreAndCheck(scene, backup, summary);
  }
  if (backup.isFinished && random.chance(0.5)) await failToReplace(scene);
}
