// Implements `Machines` for unmodified programs. Wall clocks are skewed with libfaketime, if it is
// installed, which affects neither Go programs nor monotonic time. Power cuts use `LoopDisks`. Full
// disks use these too if they exist, and otherwise `TmpfsDisks`.

import { existsSync, writeFileSync } from "node:fs";
import { findPowerObstacle, LoopDisks } from "../disks/loop_disks.ts";
import type {
  Ability,
  MachineChange,
  MachineCounters,
  Machines,
  MachineSettings,
  PowerCutLoss,
  Random,
  SystemNode,
} from "../types.ts";
import type { Cluster, SystemKind } from "./cluster.ts";
import { FaketimeCopy, findFaketime } from "./faketime.ts";
import type { Layout, NodeLocation } from "./network_layout.ts";
import type { Command } from "./node_process.ts";
import { canMount, TmpfsDisks } from "./tmpfs_disks.ts";

const ASK_TIMEOUT_MS = 2000;

function controlFile(dataDir: string): string {
  return `${dataDir}.faketime`;
}

/** Formats clock settings for libfaketime: an offset in seconds and a rate. */
export function faketimeText({ wallOffsetMs = 0, clockRate = 1 }: MachineSettings): string {
  const sign = wallOffsetMs < 0 ? "-" : "+";
  return `${sign}${Math.abs(wallOffsetMs) / 1000} x${clockRate}\n`;
}

/** Smallest error inferred from a `Date` header, which has a resolution of one second. */
const DATE_ERROR_MS_MIN = 2000;

/** Reads a program's wall clock from `wallMs` in its JSON response, or from its `Date` header. */
async function clockAt(url: string): Promise<number> {
  const response = await fetch(url, { signal: AbortSignal.timeout(ASK_TIMEOUT_MS) });
  const text = await response.text();
  const nowMs = Date.now();
  try {
    const { wallMs } = JSON.parse(text);
    if (typeof wallMs === "number") return wallMs;
  } catch {
    // Fall back to the header.
  }
  const reported = Date.parse(response.headers.get("Date") ?? "");
  return Math.abs(reported - nowMs) >= DATE_ERROR_MS_MIN ? reported : nowMs;
}

/** Adds to `kind` those clock and disk faults in `wanted` that this machine can inject. */
export async function withMachines(
  kind: SystemKind,
  { locations }: Layout,
  wanted: readonly Ability[],
): Promise<SystemKind> {
  const library = wanted.includes("clocks") ? findFaketime() : undefined;
  let copy: FaketimeCopy | undefined;
  const loops = wanted.includes("power") && findPowerObstacle() === undefined
    ? await LoopDisks.create(locations.map(({ dataDir }) => dataDir))
    : undefined;
  const hasSpace = wanted.includes("space") && (loops !== undefined || canMount());
  const tmpfs = hasSpace && loops === undefined ? new TmpfsDisks() : undefined;
  return {
    ...kind,
    abilities: [
      ...kind.abilities,
      ...library === undefined ? [] : ["clocks"] as const,
      ...hasSpace ? ["space"] as const : [],
      ...loops === undefined ? [] : ["power"] as const,
    ],
    machines: (cluster) =>
      new OutsideMachines(
        cluster,
        kind.clock ?? (({ http }) => clockAt(`http://${http}${kind.readyPath}`)),
        loops ?? tmpfs,
      ),
    // A module's client may use a socket or a certificate in a data directory.
    ...loops && kind.companion && { companion: loops.wrap(kind.companion) },
    async examine(place, layout) {
      await kind.examine?.(place, layout);
      // The files of an installation have long been written when a real power cut comes.
      await loops?.get(place.dataDir).sync();
    },
    async close() {
      await kind.close?.();
      await loops?.close();
      tmpfs?.close();
      copy?.remove();
    },
    command(place, ...rest) {
      tmpfs?.mount(place.dataDir);
      const plain = kind.command(place, ...rest);
      loops?.get(place.dataDir).provision();
      const command = loops?.wrap(plain) ?? plain;
      if (library === undefined) return command;
      copy ??= new FaketimeCopy(library);
      const control = controlFile(place.dataDir);
      if (!existsSync(control)) writeFileSync(control, faketimeText({}));
      return {
        ...command,
        env: {
          ...command.env,
          // Preload libc's allocator: jemalloc reads the time while libfaketime allocates, which
          // recurses.
          LD_PRELOAD: `${copy.path}:libc.so.6`,
          FAKETIME_TIMESTAMP_FILE: control,
          FAKETIME_NO_CACHE: "1",
          FAKETIME_DONT_FAKE_MONOTONIC: "1",
          // This workaround would lengthen every wait on a condition variable.
          FAKETIME_FORCE_MONOTONIC_FIX: "0",
        },
      };
    },
  };
}

class OutsideMachines implements Machines {
  // The header is rounded down, which can hide another second.
  readonly visibleClockErrorMs = DATE_ERROR_MS_MIN + 1500;
  readonly #cluster: Cluster;
  readonly #clock: (place: NodeLocation) => Promise<number>;
  readonly #disks: LoopDisks | TmpfsDisks | undefined;
  readonly #settings = new Map<string, MachineSettings>();
  /** Number of checks that found the disk full, by node. */
  readonly #full = new Map<string, number>();

  constructor(
    cluster: Cluster,
    clock: (place: NodeLocation) => Promise<number>,
    disks: LoopDisks | TmpfsDisks | undefined,
  ) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#disks = disks;
  }

  async steer(given: SystemNode, change: MachineChange): Promise<void> {
    const node = this.#cluster.own(given);
    const settings = { ...this.#settings.get(node.name), ...change } as MachineSettings;
    this.#settings.set(node.name, settings);
    // Overwrite in place: libfaketime rereads the file by name, and this is one short write.
    writeFileSync(controlFile(node.dataDir), faketimeText(settings));
    if ("quotaBytes" in change) {
      if (change.quotaBytes === undefined) this.#disks?.empty(node.dataDir);
      else this.#disks?.fill(node.dataDir);
    }
    if ("syncDelayMs" in change && this.#disks instanceof LoopDisks) {
      await this.#disks.get(node.dataDir).setBusy(change.syncDelayMs !== undefined);
    }
  }

  async counters(node: SystemNode): Promise<MachineCounters> {
    const isFull = this.#disks?.isFull(this.#cluster.own(node).dataDir) === true;
    const noSpaceResponses = (this.#full.get(node.name) ?? 0) + (isFull ? 1 : 0);
    this.#full.set(node.name, noSpaceResponses);
    const none = { noSpaceErrors: noSpaceResponses, delayedSyncs: 0, failedSyncs: 0 };
    try {
      const askedMs = Date.now();
      const shownMs = await this.#clock(this.#cluster.own(node).place);
      // A correct clock shows some time between the request and its response, however slow that is.
      return { ...none, wallErrorMs: shownMs - Math.min(Math.max(shownMs, askedMs), Date.now()) };
    } catch {
      return { ...none, wallErrorMs: 0 };
    }
  }

  async cutPower(node: SystemNode, random: Random): Promise<PowerCutLoss> {
    // A process exits only after its syncs, so the disk must not wait for that.
    const exited = this.#cluster.kill(node);
    // The cut reports the error.
    exited.catch(() => {});
    return await (this.#disks as LoopDisks).get(node.dataDir).cutPower(random, exited);
  }

  locateFiles({ dataDir }: SystemNode): string {
    return this.#disks instanceof LoopDisks ? this.#disks.get(dataDir).folder : dataDir;
  }

  exposeFiles(command: Command): Command {
    return this.#disks instanceof LoopDisks ? this.#disks.wrap(command) : command;
  }
}
