// Shuts an ext4 file system down without flushing its journal or its data, as xfstests does to
// simulate a power cut. Everything that was not yet on the device is lost at the next mount.

import { readFileSync, statSync } from "node:fs";

const FS_IOC_SHUTDOWN = 0x8004587dn;
const NO_LOG_FLUSH = 2;
/** O_RDONLY and O_CLOEXEC. */
const OPEN_FLAGS = 0o2000000;
const LOOP_MAJOR = 7;

/** Opens the C library, because neither Deno nor Node has `ioctl`. */
export function openLibc() {
  return Deno.dlopen("libc.so.6", {
    open: { parameters: ["buffer", "i32"], result: "i32" },
    ioctl: { parameters: ["i32", "u64", "buffer"], result: "i32" },
    close: { parameters: ["i32"], result: "i32" },
  });
}

/** Returns a device's ID as MAJOR:MINOR. */
export function formatDeviceId(device: number): string {
  return `${(device >>> 8) & 0xfff}:${(device & 0xff) | ((device >>> 12) & 0xfff00)}`;
}

/** Returns the file behind the loop device with the ID `device`, or undefined for other devices. */
function findBackingFile(device: number): string | undefined {
  const id = formatDeviceId(device);
  if (!id.startsWith(`${LOOP_MAJOR}:`)) return undefined;
  return readFileSync(`/sys/dev/block/${id}/loop/backing_file`, "utf8").slice(0, -1);
}

/** Returns whether `path` is on the file system in the file `image`. */
export function isOnImage(path: string, image: string): boolean {
  return findBackingFile(statSync(path).dev) === image;
}

/**
 * Shuts down the file system of `folder`.
 *
 * @throws Error if that is not the file system in `image`. Any other could be the machine's own.
 */
export function shutDown(folder: string, image: string): void {
  const libc = openLibc();
  const { open, ioctl, close } = libc.symbols;
  const descriptor = open(new TextEncoder().encode(`${folder}\0`), OPEN_FLAGS);
  try {
    // The check uses the descriptor, so that no mount can change between it and the shutdown.
    if (descriptor < 0 || !isOnImage(`/proc/self/fd/${descriptor}`, image)) {
      throw new Error(`Cannot cut the power of ${folder}: it is not on the image ${image}`);
    }
    if (ioctl(descriptor, FS_IOC_SHUTDOWN, new Uint32Array([NO_LOG_FLUSH])) !== 0) {
      throw new Error(`Cannot cut the power of ${folder}: the kernel refused the shutdown`);
    }
  } finally {
    if (descriptor >= 0) close(descriptor);
    libc.close();
  }
}
