// Damages the files of a program whose format is unknown, or takes away its disk.
//
// The same minority suffers throughout a run, because nothing shows when a node has repaired itself.
// A node that refuses to start on damage has done nothing wrong. It gets its undamaged files back,
// so that the next fault has a target.

import { run } from "../../scripts/support/run.ts";
import {
  type DataFile,
  emptyFolder,
  findDataEnd,
  listFiles,
  readRange,
  writeRange,
} from "../disks/files.ts";
import { restorePreparedFiles } from "../disks/prepared_files.ts";
import { draw, pick } from "../base/random.ts";
import { probeService } from "../check/recovery.ts";
import type { ActiveFault, NemesisContext, Random, System, SystemNode } from "../types.ts";
import { choose, nodeNames } from "./targets.ts";

const START_TIMEOUT_MS = 5000;
/** Number of the most recently written files that can be damaged. Older ones are rarely read. */
const RECENT_FILES = 4;
const FLIPS_MAX = 8;
const TORN_BYTES_MAX = 512;

/** A file and the length of its data. */
type Target = DataFile & { readonly end: number };

/** Kinds of damage. Each takes the files with the most recently written first, and describes itself. */
const DAMAGES = {
  flip(files: readonly Target[], random: Random): string {
    const { path, end } = pick(random, files);
    const offsets = Array.from({ length: 1 + draw(random, FLIPS_MAX) }, () => draw(random, end));
    for (const offset of offsets) {
      writeRange(
        path,
        offset,
        readRange(path, offset, 1).map((byte) => byte ^ 1 << draw(random, 8)),
      );
    }
    return `bits flipped at ${offsets.join(", ")} of ${path}`;
  },
  truncate(files: readonly Target[], random: Random): string {
    const { path, end } = pick(random, files);
    const length = draw(random, end);
    Deno.truncateSync(path, length);
    return `${path} truncated to ${length} bytes`;
  },
  torn([file]: readonly Target[], random: Random): string {
    const { path, end, info } = file!;
    const count = 1 + draw(random, Math.min(end, TORN_BYTES_MAX));
    if (end === info.size) Deno.truncateSync(path, end - count);
    else writeRange(path, end - count, new Uint8Array(count));
    return `the last ${count} bytes of ${path} lost`;
  },
} as const;

export type Damage = keyof typeof DAMAGES | "lost-disk";

/** Damages the files under `folder`. Returns a description, or undefined if there are none. */
export function damageFolder(folder: string, way: Damage, random: Random): string | undefined {
  const files = listFiles(folder).slice(0, RECENT_FILES)
    .map((file) => ({ ...file, end: findDataEnd(file.path) })).filter(({ end }) => end > 0);
  if (files.length === 0) return undefined;
  if (way !== "lost-disk") return DAMAGES[way](files, random).replace(`${folder}/`, "");
  emptyFolder(folder);
  return "all data deleted";
}

const victims = new WeakMap<System, readonly SystemNode[]>();

/** Stops the run's minority, damages its files and restarts it. Default: a random kind of damage. */
export async function damageUnknownFiles(
  arena: NemesisContext,
  way?: Damage,
): Promise<ActiveFault> {
  const { system, random, stopped } = arena;
  const targets = victims.get(system) ?? await choose(arena, "minority");
  victims.set(system, targets);
  const locate = (node: SystemNode) => system.machines?.locateFiles?.(node) ?? node.dataDir;
  const spare = ({ dataDir }: SystemNode) => `${dataDir}.undamaged`;
  const copy = (from: string, to: string) => run("cp", ["-a", `${from}/.`, to]);
  const details: string[] = [];
  await Promise.all(targets.map((node) => system.kill(node)));
  const exitsBefore = system.ends.length;
  for (const node of targets) {
    await copy(locate(node), spare(node));
    const chosen = way ?? pick(random, Object.keys(DAMAGES) as Damage[]);
    const done = damageFolder(locate(node), chosen, random);
    if (done !== undefined && chosen === "lost-disk") {
      restorePreparedFiles(node.dataDir, locate(node));
    }
    if (done !== undefined) details.push(`${node.name}: ${done}`);
    await system.restart(node);
  }
  const hasExited = ({ name }: SystemNode) =>
    system.ends.slice(exitsBefore).some(({ node }) => node === name);
  await probeService(
    targets,
    targets.length,
    START_TIMEOUT_MS,
    () => stopped() || targets.every(hasExited),
  );
  return {
    targets: nodeNames(targets),
    detail: details.join(", "),
    verify: () => ({
      bit: details.length > 0,
      detail: `${targets.filter(hasExited).length} of ${targets.length} refused to run`,
    }),
    async heal() {
      for (const node of targets) {
        if (hasExited(node)) {
          await system.kill(node);
          emptyFolder(locate(node));
          await copy(spare(node), locate(node));
          await system.restart(node);
        }
        Deno.removeSync(spare(node), { recursive: true });
      }
    },
  };
}
