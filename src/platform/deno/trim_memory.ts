// Makes the C allocator return freed memory to the operating system. Deno has no API for this, but
// on Linux it trims the heap whenever a worker exits.

/** Starts a worker that exits immediately. This blocks the event loop for 10 to 50 ms. */
export function trimMemory(): void {
  const worker = new Worker("data:text/javascript,close()", { type: "module" });
  // If the worker fails, the memory is simply not trimmed. An unhandled error would crash the
  // process.
  worker.onerror = (event) => event.preventDefault();
}
