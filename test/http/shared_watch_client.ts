// A client of a shared stream whose watch always has something to send. It takes one chunk, then leaves in the way that
// it is told. Runs in a worker: a loop that waits for it without end would hold up the test, too.

import { SharedStream } from "../../src/http/watch/shared_stream.ts";

const port = globalThis as unknown as {
  onmessage: (message: MessageEvent<"disconnects" | "removes the watch">) => void;
  postMessage(message: string): void;
};

port.onmessage = async ({ data: way }) => {
  const session = {
    stream: new ReadableStream({
      pull: (controller) => controller.enqueue(new Uint8Array(40_000)),
    }, { highWaterMark: 0 }),
  };
  const shared = new SharedStream(() => {});
  shared.add("w", session as never);
  const reader = shared.stream.getReader();
  await reader.read();
  // Until the stream is full and the watch waits for room.
  await new Promise((resolve) => setTimeout(resolve, 10));
  if (way === "disconnects") reader.cancel();
  else shared.remove("w");
  setTimeout(() => port.postMessage("responsive"), 10);
};
