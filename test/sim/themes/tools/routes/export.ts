// Route: `kv export` to a file or a pipe, and `kv import` of its output.

import { utf8Bytes } from "../../../../../src/base/bytes.ts";
import { toPublicType } from "../../../../../src/base/content_type.ts";
import { checkCopy, checkRevisions, drawExpiry } from "../compare.ts";
import { leavingTarget, maybe, occupyTarget, require, type Scene } from "../scene.ts";
import { sleep } from "../workload.ts";
import { encodeText, importFile } from "./documents.ts";

const FILE = "data.ndjson";
/** Time in which all nodes release the snapshot of a finished scan. */
const RELEASE_MS = 300;

/** Key ranges, as flags and as predicates. */
const RANGES: readonly (readonly [args: string[], has: (key: string) => boolean])[] = [
  [["--prefix", "list/"], (key) => key.startsWith("list/")],
  [["--start", "hash/0", "--end", "twin/c"], (key) => key >= "hash/0" && key < "twin/c"],
];

/** Frees the source's pinned views for a while, as a node does when it is short of memory. */
async function evictSnapshots({ source, nemesis, evictionMs }: Scene): Promise<void> {
  nemesis.noteFault(evictionMs);
  for (const endMs = Date.now() + evictionMs; Date.now() < endMs; await sleep(1)) {
    for (const { process } of source.nodes) {
      const views = process?.running?.node.hosting?.pinnedViews;
      for (const name of views?.pinned ?? []) {
        for (const partition of source.partitions) views!.drop(name, partition);
      }
    }
  }
}

export async function exportAndImport(scene: Scene): Promise<void> {
  const { shell, source, machine, random, workload, limits } = scene;
  const [range, has] = random.chance(0.25) ? random.pick(RANGES) : [[], () => true];
  const isPiped = random.chance(0.25);
  const mayEvictSnapshot = "PINNED_VIEWS_RETAINED_BYTES_MAX" in limits;
  const lenient = maybe(scene, mayEvictSnapshot ? 1 : 0.5, "--allow-inconsistent");
  const args = ["export", isPiped ? "-" : FILE, "-e", source.urls, ...range, ...lenient];
  const startMs = Date.now();
  let fromMs = startMs;
  // The checkpoint appears after the first page, so the export loses a snapshot that it has used.
  let mayEvict = scene.evictionMs > 0;
  const evicting = (async () => {
    while (mayEvict && !machine.exists(`${FILE}.resume`)) await sleep(2);
    if (mayEvict) await evictSnapshots(scene);
  })();
  const last = await shell.retry(async (earlier) => {
    if (earlier.length > 0) await workload.write(random.int(4));
    const resumes = machine.exists(`${FILE}.resume`) && random.chance(0.8);
    // An attempt that fails immediately leaves the checkpoint of the attempt before it.
    if (!machine.exists(`${FILE}.resume`)) fromMs = Date.now();
    return await shell.run([...args, ...resumes ? ["--resume"] : []], { steps: 60 });
  });
  mayEvict = false;
  await evicting;
  await workload.stop();
  const isUndisturbed = !scene.nemesis.hasFaultSince(startMs) && last.startMs === startMs;
  if (isUndisturbed && !mayEvictSnapshot) {
    await sleep(RELEASE_MS);
    const pinned = source.nodes.flatMap(({ process }) =>
      process?.running?.node.hosting?.pinnedViews.pinned ?? []
    );
    require(pinned.length === 0, "a tool leaves nothing behind", `pinned views: ${pinned}`);
  }
  require(isPiped || machine.exists(FILE), "exit code 0 means complete", `${FILE} is missing`);
  const text = isPiped ? last.out : new TextDecoder().decode(machine.read(FILE));
  const end = text.trimEnd().split("\n").at(-1)!;
  require(end.startsWith('{"done":true'), "exit code 0 means complete", `the last line is ${end}`);
  const { oneMoment } = JSON.parse(end);
  const mayLoseSnapshot = scene.nemesis.hasFaultSince(fromMs) || last.startMs > fromMs ||
    mayEvictSnapshot;
  require(oneMoment || mayLoseSnapshot && lenient.length > 0, "an export is a snapshot", last.err);
  const ifAbsent = maybe(scene, 0.3, "--if-absent");
  const kept = random.chance(0.4) ? await occupyTarget(scene, ifAbsent.length > 0) : undefined;
  const bytes = random.chance(0.7)
    ? utf8Bytes(text)
    : encodeText(random, text.replaceAll("\n", random.pick(["\n", "\r\n"])));
  machine.write("cut", utf8Bytes(text.slice(0, random.int(text.length - 1))));
  await leavingTarget(
    scene,
    () => shell.expectRefusal(["import", "cut", "-e", scene.target.urls], /kv: /),
  );
  const { flags, expiry } = drawExpiry(scene);
  await importFile(scene, bytes, [
    ...ifAbsent,
    ...flags,
    ...oneMoment ? [] : ["--allow-incomplete"],
  ]);
  // Without a snapshot, each page of a collection may show another state.
  const mayMixPages = /current state/.test(last.err);
  const isPaged = (key: string) =>
    text.split("\n").some((line) => line.includes(JSON.stringify(key)) && /"more":true/.test(line));
  checkCopy(scene, {
    fromMs,
    toMs: last.endMs,
    scope: oneMoment ? "cluster" : "key",
    expiry,
    hasOnlyTtls: true,
    rename: (key) => has(key) ? key : undefined,
    ignores: (key) => key.startsWith("fixed/") && !has(key) || mayMixPages && isPaged(key),
    // An export holds what readers see, which leaves out the mark of Redis clients.
    isSameType: (original, copy) => toPublicType(original) === copy,
    kept,
  });
  if (range.length === 0) checkRevisions(scene, kept);
}
