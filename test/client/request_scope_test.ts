// Checks the SDK in a runtime whose timers and connections belong to one request, as in workerd.

import { assertEquals } from "@std/assert";

Deno.test("where I/O belongs to a request, no call waits for the work of another request", async () => {
  const worker = new Worker(import.meta.resolve("./request_scope_worker.ts"), { type: "module" });
  try {
    const failure = await new Promise((resolve, reject) => {
      worker.onmessage = ({ data }) => resolve(data);
      worker.onerror = (event) => {
        event.preventDefault();
        reject(new Error(event.message));
      };
    });
    assertEquals(failure, null);
  } finally {
    worker.terminate();
  }
});
