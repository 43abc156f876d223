// Gives each node of an unmodified program a disk whose power can be cut: an ext4 image, mounted
// through a loop device on the node's data directory. The mounts exist only in a private namespace,
// in which the nodes run. Requires Linux and root.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, realpathSync, rmSync, statfsSync } from "node:fs";
import { findProgram } from "../../scripts/support/find_program.ts";
import { run } from "../../scripts/support/run.ts";
import { until } from "../../scripts/support/wait.ts";
import type { Command } from "../systems/node_process.ts";
import type { PowerCutLoss, Random } from "../types.ts";
import { keepBusy } from "./busy_disk.ts";
import { emptyFolder } from "./files.ts";
import { MountNamespace } from "./mount_namespace.ts";
import { isOnImage, openLibc, shutDown } from "./shutdown.ts";
import { readTails, tearWrites } from "./torn_writes.ts";

/** Size of a disk. The image is sparse. */
const SIZE = "2G";
const FORMAT_FLAGS = "-q -F -m 0 -J size=16 -E lazy_itable_init=1,lazy_journal_init=1,nodiscard";
/**
 * The journal commits only on a sync. The image need not reach the machine's disk, so there are no
 * barriers. `loop` detaches the device with its last user.
 */
const MOUNT_OPTIONS = "loop,commit=600,barrier=0,noinit_itable";
const UNMOUNT_TIMEOUT_MS = 5000;
const PROGRAMS = { "mkfs.ext4": "e2fsprogs", unshare: "util-linux", nsenter: "util-linux" };

function tryLoopMount(): string | undefined {
  const folder = Deno.makeTempDirSync();
  try {
    openLibc().close();
    const script = '"$0" -q -F image 4M && mkdir disk && mount -o loop image disk';
    const args = [
      "--mount",
      "--propagation",
      "private",
      "sh",
      "-c",
      script,
      findProgram("mkfs.ext4")!,
    ];
    execFileSync("unshare", args, { cwd: folder, stdio: "ignore" });
    return undefined;
  } catch {
    return "power cuts need glibc and the right to mount loop devices, which most containers lack";
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

let trial: { readonly obstacle: string | undefined } | undefined;

/** Returns why this machine cannot cut the power of a program, or undefined if it can. */
export function findPowerObstacle(): string | undefined {
  if (Deno.build.os !== "linux" || Deno.uid() !== 0) {
    return "power cuts need root on Linux, to mount a disk for each node";
  }
  for (const [program, apt] of Object.entries(PROGRAMS)) {
    if (findProgram(program) === undefined) {
      return `power cuts need ${program} (apt-get install ${apt})`;
    }
  }
  return (trial ??= { obstacle: tryLoopMount() }).obstacle;
}

/** One node's disk. Its folder `data` appears as the data directory, without `lost+found`. */
class LoopDisk {
  readonly #namespace: MountNamespace;
  readonly #dataDir: string;
  readonly #image: string;
  readonly #root: string;
  #isMounted = false;
  #isProvisioned = false;
  /** Time of the last `sync`, after which the test started. */
  #syncedAtMs = 0;
  #wasWritten = false;
  #busy: { readonly abort: AbortController; readonly ended: Promise<void> } | undefined;

  constructor(namespace: MountNamespace, dataDir: string) {
    mkdirSync(dataDir, { recursive: true });
    this.#namespace = namespace;
    this.#dataDir = realpathSync(dataDir);
    this.#image = `${this.#dataDir}.img`;
    this.#root = `${this.#dataDir}.disk`;
  }

  /** The path by which the runner reaches the node's files. */
  get folder(): string {
    return this.#namespace.resolve(this.#dataDir);
  }

  async format(): Promise<void> {
    mkdirSync(this.#root);
    await run(findProgram("mkfs.ext4")!, [...FORMAT_FLAGS.split(" "), this.#image, SIZE]);
    await this.#mount();
    await this.sync();
  }

  async #mount(): Promise<void> {
    const script = `mount -o ${MOUNT_OPTIONS} "$0" "$1" && mkdir -p "$1/data" && ` +
      'mount --bind "$1/data" "$2"';
    await this.#namespace.run("sh", "-c", script, this.#image, this.#root, this.#dataDir);
    this.#isMounted = isOnImage(this.folder, this.#image);
    if (!this.#isMounted) throw new Error(`Cannot mount ${this.#image} on ${this.#dataDir}`);
  }

  /**
   * Copies the prepared data directory, with its owner, mode and files, before the first start. A
   * file that the node then deletes must stay deleted, so later calls do nothing.
   */
  provision(): void {
    if (this.#isProvisioned) return;
    this.#isProvisioned = true;
    execFileSync("cp", ["-a", `${this.#dataDir}/.`, this.folder], { stdio: "pipe" });
  }

  async sync(): Promise<void> {
    await run("sync", ["--file-system", this.folder]);
    this.#syncedAtMs = Date.now();
  }

  /** Makes every sync wait for other work of the device, or ends that. */
  async setBusy(isBusy: boolean): Promise<void> {
    if (isBusy && this.#isMounted && this.#busy === undefined) {
      const abort = new AbortController();
      // A cut of an idle disk is still a valid fault.
      const ended = keepBusy(this.folder, this.#image, abort.signal).catch(() => {});
      this.#busy = { abort, ended };
    }
    if (isBusy) return;
    const busy = this.#busy;
    this.#busy = undefined;
    busy?.abort.abort();
    await busy?.ended;
  }

  /** @param exited resolves when the node, which has already been sent SIGKILL, is gone */
  async cutPower(random: Random, exited?: Promise<void>): Promise<PowerCutLoss> {
    const tails = readTails(this.folder);
    this.#wasWritten ||= tails.some(({ info }) => info.mtime!.getTime() >= this.#syncedAtMs);
    shutDown(this.folder, this.#image);
    this.#isMounted = false;
    await Promise.all([exited, this.setBusy(false)]);
    for (const path of [this.#dataDir, this.#root]) {
      // The threads of a killed process may still be closing its files.
      await until(
        `no process has the files in ${this.#dataDir} open, so that its power can be cut`,
        UNMOUNT_TIMEOUT_MS,
        () => this.#namespace.run("umount", path).then(() => true, () => false),
      );
    }
    await this.#mount();
    return { ...tearWrites(tails, random), wasWritten: this.#wasWritten };
  }

  /** Takes all free space, or returns it. A disk without power stays as it is. */
  setFull(isFull: boolean): void {
    if (!this.#isMounted) return;
    const filler = this.#namespace.resolve(`${this.#root}/filler`);
    // The allocation fails when the disk is full, and keeps what it got.
    if (isFull) spawnSync("fallocate", ["--length", SIZE, filler], { stdio: "ignore" });
    else rmSync(filler, { force: true });
  }

  get isFull(): boolean {
    return this.#isMounted && statfsSync(this.folder).bavail === 0;
  }

  /** Keeps the node's files in its real data directory, and deletes the image. */
  async release(): Promise<void> {
    await this.setBusy(false);
    if (this.#isMounted) {
      if (this.#isProvisioned) emptyFolder(this.#dataDir);
      await run("cp", ["-a", "--sparse=always", `${this.folder}/.`, this.#dataDir]).catch(() => {});
    }
    this.#isMounted = false;
    rmSync(this.#image, { force: true });
    rmSync(this.#root, { recursive: true, force: true });
  }
}

export class LoopDisks {
  readonly #namespace: MountNamespace;
  readonly #disks: ReadonlyMap<string, LoopDisk>;

  private constructor(namespace: MountNamespace, dataDirs: readonly string[]) {
    this.#namespace = namespace;
    this.#disks = new Map(dataDirs.map((dataDir) => [dataDir, new LoopDisk(namespace, dataDir)]));
  }

  /** Formats and mounts a disk for each of `dataDirs`. */
  static async create(dataDirs: readonly string[]): Promise<LoopDisks> {
    const disks = new LoopDisks(await MountNamespace.create(), dataDirs);
    try {
      for (const disk of disks.#disks.values()) await disk.format();
      return disks;
    } catch (cause) {
      await disks.close();
      throw cause;
    }
  }

  /** Returns a command that runs `command` where it sees the disks. */
  wrap(command: Command): Command {
    return this.#namespace.wrap(command);
  }

  get(dataDir: string): LoopDisk {
    return this.#disks.get(dataDir)!;
  }

  fill(dataDir: string): void {
    this.get(dataDir).setFull(true);
  }

  empty(dataDir: string): void {
    this.get(dataDir).setFull(false);
  }

  isFull(dataDir: string): boolean {
    return this.get(dataDir).isFull;
  }

  async close(): Promise<void> {
    try {
      await Promise.all([...this.#disks.values()].map((disk) => disk.release()));
    } finally {
      await this.#namespace.close();
    }
  }
}
