// Simulates full disks by mounting a tmpfs on each data directory and shrinking it to its used
// size. Requires Linux and root. Mount names contain the runner's PID, so that a later runner can
// remove the leftovers of a crashed one.

import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
} from "node:fs";

/** Normal size of a disk. A tmpfs uses memory only for its contents. */
const SIZE = "2g";
const NAME = /^pontoon-chaos-(\d+) (\S+) tmpfs /;
const PAGE_BYTES = 4096;
/** Attempts at shrinking a disk. A concurrent write can make the remount fail. */
const TRIES_MAX = 20;

function mount(options: string, folder: string): void {
  const args = ["-t", "tmpfs", "-o", options, `pontoon-chaos-${Deno.pid}`, folder];
  execFileSync("mount", args, { stdio: "ignore" });
}

function unmount(folder: string): void {
  // Unmount lazily, because an exiting process may still be using the directory.
  execFileSync("umount", ["--lazy", folder]);
}

/** Returns whether a trial mount succeeds. Root in a container often lacks the permission. */
export function canMount(): boolean {
  if (Deno.build.os !== "linux" || Deno.uid() !== 0) return false;
  const folder = Deno.makeTempDirSync();
  try {
    mount(`size=${SIZE}`, folder);
    unmount(folder);
    return true;
  } catch {
    return false;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

function removeLeftovers(): void {
  for (const line of readFileSync("/proc/mounts", "utf8").split("\n")) {
    const [, pid, folder] = NAME.exec(line) ?? [];
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) unmount(folder!);
  }
}

export class TmpfsDisks {
  readonly #folders = new Set<string>();

  constructor() {
    removeLeftovers();
  }

  /** Mounts a tmpfs on `folder` unless it has one. The mount persists across node restarts. */
  mount(folder: string, size: string = SIZE): void {
    if (this.#folders.has(folder)) return;
    mkdirSync(folder, { recursive: true });
    mount(`size=${size}`, folder);
    this.#folders.add(folder);
  }

  /** Unmounts a disk, and with it its files. */
  discard(folder: string): void {
    if (this.#folders.delete(folder)) unmount(folder);
  }

  fill(folder: string): void {
    for (let i = 0; i < TRIES_MAX; i++) {
      const { blocks, bfree, bsize } = statfsSync(folder);
      try {
        mount(`remount,size=${Math.max((blocks - bfree) * bsize, PAGE_BYTES)}`, folder);
        return;
      } catch {
        // The used size has grown since it was read.
      }
    }
    throw new Error(`Cannot fill the disk of ${folder}: it grows too fast`);
  }

  empty(folder: string): void {
    mount(`remount,size=${SIZE}`, folder);
  }

  isFull(folder: string): boolean {
    return statfsSync(folder).bavail === 0;
  }

  /** Unmounts all disks, preserving their files in the original directories. */
  close(): void {
    for (const folder of this.#folders) {
      cpSync(folder, `${folder}.files`, { recursive: true });
      unmount(folder);
      rmSync(folder, { recursive: true });
      renameSync(`${folder}.files`, folder);
    }
    this.#folders.clear();
  }
}
