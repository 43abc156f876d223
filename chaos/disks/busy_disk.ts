// Slows the syncs of a loop device, by keeping its queue full of reads. An idle device syncs in well
// under a millisecond, so a power cut would hardly ever find a sync that a program has started but
// not waited for. The reads change nothing, and end with the runner.

import { readlinkSync, statSync } from "node:fs";
import { basename } from "node:path";
import { formatDeviceId, isOnImage } from "./shutdown.ts";

/** Together, the reads in flight take tens of milliseconds, and fit into the device's queue. */
const READERS = 8;
const READ_BYTES = 16 << 20;
const ALIGNMENT_BYTES = 4096n;
const O_CLOEXEC = 0o2000000;
/** The reads must bypass the page cache to reach the device. */
const O_DIRECT = Deno.build.arch === "aarch64" ? 0o200000 : 0o40000;

/**
 * Reads the device of `folder` until `signal` aborts. Does nothing if it cannot be opened, or is not
 * the device of the file `image`.
 */
export async function keepBusy(folder: string, image: string, signal: AbortSignal): Promise<void> {
  if (!isOnImage(folder, image)) return;
  const name = basename(readlinkSync(`/sys/dev/block/${formatDeviceId(statSync(folder).dev)}`));
  const libc = Deno.dlopen("libc.so.6", {
    open: { parameters: ["buffer", "i32"], result: "i32" },
    pread: { parameters: ["i32", "buffer", "usize", "i64"], result: "isize", nonblocking: true },
    close: { parameters: ["i32"], result: "i32" },
  });
  const { open, pread, close } = libc.symbols;
  const memory = new Uint8Array(READ_BYTES + Number(ALIGNMENT_BYTES));
  const address = Deno.UnsafePointer.value(Deno.UnsafePointer.of(memory));
  const buffer = memory.subarray(Number(ALIGNMENT_BYTES - address % ALIGNMENT_BYTES));
  const descriptor = open(new TextEncoder().encode(`/dev/${name}\0`), O_DIRECT | O_CLOEXEC);
  await Promise.all(Array.from({ length: READERS }, async () => {
    while (!signal.aborted && await pread(descriptor, buffer, BigInt(READ_BYTES), 0n) > 0);
  }));
  if (descriptor >= 0) close(descriptor);
  libc.close();
}
