// Implements `Machines` for unmodified programs. Wall clocks are skewed with libfaketime, if it is
// installed, which affects neither Go programs nor monotonic time. Full disks use `TmpfsDisks`.

import { existsSync, writeFileSync } from "node:fs";
import type {
  Ability,
  MachineChange,
  MachineCounters,
  Machines,
  MachineSettings,
  PowerCutLoss,
  SystemNode,
} from "../types.ts";
import type { Cluster, SystemKind } from "./cluster.ts";
import { FaketimeCopy, findFaketime } from "./faketime.ts";
import type { NodeLocation } from "./network_layout.ts";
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

/** Adds to `kind` those clock and disk faults in `suffers` that this machine can inject. */
export function withMachines(kind: SystemKind, suffers: readonly Ability[]): SystemKind {
  const library = suffers.includes("clocks") ? findFaketime() : undefined;
  let copy: FaketimeCopy | undefined;
  const disks = suffers.includes("space") && canMount() ? new TmpfsDisks() : undefined;
  return {
    ...kind,
    abilities: [
      ...kind.abilities,
      ...library === undefined ? [] : ["clocks"] as const,
      ...disks === undefined ? [] : ["space"] as const,
    ],
    machines: (cluster) =>
      new OutsideMachines(
        cluster,
        kind.clock ?? (({ http }) => clockAt(`http://${http}${kind.readyPath}`)),
        disks,
      ),
    async close() {
      await kind.close?.();
      disks?.close();
      copy?.remove();
    },
    command(place, layout, joining) {
      disks?.mount(place.dataDir);
      const command = kind.command(place, layout, joining);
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
  readonly #disks: TmpfsDisks | undefined;
  readonly #settings = new Map<string, MachineSettings>();
  /** Number of checks that found the disk full, by node. */
  readonly #full = new Map<string, number>();

  constructor(
    cluster: Cluster,
    clock: (place: NodeLocation) => Promise<number>,
    disks: TmpfsDisks | undefined,
  ) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#disks = disks;
  }

  steer(given: SystemNode, change: MachineChange): Promise<void> {
    const node = this.#cluster.own(given);
    const settings = { ...this.#settings.get(node.name), ...change } as MachineSettings;
    this.#settings.set(node.name, settings);
    // Overwrite in place: libfaketime rereads the file by name, and this is one short write.
    writeFileSync(controlFile(node.dataDir), faketimeText(settings));
    if ("quotaBytes" in change) {
      if (change.quotaBytes === undefined) this.#disks?.empty(node.dataDir);
      else this.#disks?.fill(node.dataDir);
    }
    return Promise.resolve();
  }

  async counters(node: SystemNode): Promise<MachineCounters> {
    const isFull = this.#disks?.isFull(this.#cluster.own(node).dataDir) === true;
    const noSpaceResponses = (this.#full.get(node.name) ?? 0) + (isFull ? 1 : 0);
    this.#full.set(node.name, noSpaceResponses);
    const none = { noSpaceErrors: noSpaceResponses, delayedSyncs: 0, failedSyncs: 0 };
    try {
      return {
        ...none,
        wallErrorMs: await this.#clock(this.#cluster.own(node).place) - Date.now(),
      };
    } catch {
      return { ...none, wallErrorMs: 0 };
    }
  }

  cutPower(): Promise<PowerCutLoss> {
    return Promise.reject(new Error("Cannot simulate power loss: this system uses real disks"));
  }
}
