// Real volumes of limited speed, like those that clouds rent out: ext4 on loop devices that the
// kernel throttles. Requires Linux, root and the `blkio` controller of cgroup v1, whose root group
// also covers the file system's journal.
//
// A holder process owns each volume. It removes the throttle, the mount and the device when its
// standard input closes, even if the benchmark is killed.

import { existsSync } from "node:fs";
import { hasPrograms } from "./programs.ts";

const BLKIO = "/sys/fs/cgroup/blkio";
/** Set in the process that runs in a private mount namespace. */
const PRIVATE_VARIABLE = "PONTOON_BENCH_PRIVATE_MOUNTS";

/** Takes the image, the mount point, and a line "BYTES IOPS" on standard input for each new speed. */
const HOLDER = `
set -e
trap '' INT
truncate -s 4G "$0"
mkfs.ext4 -q -F -m 0 -E lazy_itable_init=0,lazy_journal_init=1,nodiscard "$0"
device=$(losetup --find --show --direct-io=on "$0")
number=$(cat "/sys/block/\${device#/dev/}/dev")
limit() {
  for way in read write; do
    echo "$number $1" > ${BLKIO}/blkio.throttle.\${way}_bps_device
    echo "$number $2" > ${BLKIO}/blkio.throttle.\${way}_iops_device
  done
}
trap 'set +e; limit 0 0; umount --lazy "$1"; losetup -d "$device"; rm -f "$0"' EXIT
trap 'exit' TERM HUP PIPE
mkdir -p "$1"
mount "$device" "$1"
rmdir "$1/lost+found"
chmod 700 "$1"
echo
while read -r bytes iops; do limit "$bytes" "$iops"; echo; done`;

/** Returns why this machine cannot provide slow volumes, or undefined if it can. */
export function findVolumeObstacle(): string | undefined {
  if (Deno.build.os !== "linux" || Deno.uid() !== 0) return "needs root on Linux";
  if (!existsSync(`${BLKIO}/blkio.throttle.write_bps_device`)) return `needs ${BLKIO} (cgroup v1)`;
  if (hasPrograms("mkfs.ext4", "losetup", "unshare")) return undefined;
  return "needs mkfs.ext4, losetup and unshare (apt-get install e2fsprogs util-linux)";
}

/** Runs the main module again in a private mount namespace and exits, unless it is in one. */
export async function enterPrivateMounts(): Promise<void> {
  if (Deno.env.has(PRIVATE_VARIABLE)) return;
  const again = [
    Deno.execPath(),
    "run",
    "--quiet",
    "-A",
    "--no-lock",
    Deno.mainModule,
    ...Deno.args,
  ];
  const { code } = await new Deno.Command("unshare", {
    args: ["--mount", "--propagation", "private", ...again],
    env: { [PRIVATE_VARIABLE]: "1" },
  }).spawn().status;
  Deno.exit(code);
}

export class SlowVolume implements AsyncDisposable {
  readonly #holder: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<Uint8Array>;

  private constructor(folder: string) {
    const args = ["-c", HOLDER, `${folder}.img`, folder];
    this.#holder = new Deno.Command("sh", { args, stdin: "piped", stdout: "piped" }).spawn();
    this.#input = this.#holder.stdin.getWriter();
    this.#output = this.#holder.stdout.getReader();
  }

  /** Mounts an empty volume on `folder`. It has the machine's speed until `limit` is called. */
  static async mount(folder: string): Promise<SlowVolume> {
    const volume = new SlowVolume(folder);
    await volume.#awaitHolder();
    return volume;
  }

  async limit(bytesPerSecond: number, iops: number): Promise<void> {
    await this.#input.write(new TextEncoder().encode(`${bytesPerSecond} ${iops}\n`));
    await this.#awaitHolder();
  }

  async #awaitHolder(): Promise<void> {
    if ((await this.#output.read()).done) throw new Error("Cannot set up a volume: see above");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#input.close().catch(() => {});
    await this.#output.cancel();
    await this.#holder.status;
  }
}
