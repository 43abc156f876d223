// Makes the C allocator return freed memory to the operating system. Deno has no API for this, but
// on Linux it trims the heap whenever a worker exits.

import type { ReservedFds } from "./reserved_fds.ts";

/** Descriptors for a worker's event loop, with a margin. The runtime panics if it lacks one. */
const WORKER_DESCRIPTORS = 16;

/** Starts a worker that exits immediately. This blocks the event loop for 10 to 50 ms. */
export function trimMemory(descriptors: ReservedFds): void {
  descriptors.runWithFree(WORKER_DESCRIPTORS, () => {
    const worker = new Worker("data:text/javascript,close()", { type: "module" });
    // If the worker fails, the memory is simply not trimmed. An unhandled error would crash the
    // process.
    worker.onerror = (event) => event.preventDefault();
  });
}
