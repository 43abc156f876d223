// Starts worker threads: web workers in Deno and browsers, and `worker_threads` in Node.

import type { WorkerHandle, WorkerRequest, WorkerResponse } from "./protocol.ts";

/**
 * Returns the URL of the worker script. If a bundler moves the script, pass its URL to `spawnWorker`.
 */
function defaultUrl(): URL {
  // This is lazy because a bundle that is no ES module has no `import.meta.url`.
  return new URL("./worker.ts", import.meta.url);
}

/** Starts a worker thread. */
export async function spawnWorker(url: URL = defaultUrl()): Promise<WorkerHandle> {
  if (typeof Worker === "function") return webWorker(url);
  return await nodeWorker(url);
}

function webWorker(url: URL): WorkerHandle {
  const worker = new Worker(url, { type: "module" });
  return {
    send: (request: WorkerRequest) => worker.postMessage(request),
    onResponse(listener) {
      worker.onmessage = (event: MessageEvent<WorkerResponse>) => listener(event.data);
      worker.onerror = (event: ErrorEvent) => {
        event.preventDefault();
        listener({ kind: "error", message: event.message });
      };
    },
    terminate: () => worker.terminate(),
  };
}

async function nodeWorker(url: URL): Promise<WorkerHandle> {
  // Browser bundlers fail on a literal import of a Node module, even if it never runs.
  const name = ["node", "worker_threads"].join(":");
  const { Worker: NodeWorker }: typeof import("node:worker_threads") = await import(
    /* webpackIgnore: true */ /* @vite-ignore */ name
  );
  const worker = new NodeWorker(url);
  return {
    send: (request: WorkerRequest) => worker.postMessage(request),
    onResponse(listener) {
      worker.on("message", listener);
      worker.on("error", (error: Error) => listener({ kind: "error", message: error.message }));
    },
    terminate: () => void worker.terminate(),
  };
}
