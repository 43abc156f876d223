// Worker for `multiplexed_watch_test.ts`. It reads one chunk from a multiplexed stream whose watch
// always has data, then disconnects or removes the watch. It runs in a worker so that a busy loop
// in the stream cannot block the test's timeout.

import { MultiplexedStream } from "../../src/http/watch/multiplexed_stream.ts";

const port = globalThis as unknown as {
  onmessage: (message: MessageEvent<"disconnects" | "removes the watch">) => void;
  postMessage(message: string): void;
};

port.onmessage = async ({ data: way }) => {
  const session = {
    stream: new ReadableStream(
      { pull: (controller) => controller.enqueue(new Uint8Array(40_000)) },
      { highWaterMark: 0 },
    ),
  };
  const shared = new MultiplexedStream(() => {});
  shared.add("w", session as never);
  const reader = shared.stream.getReader();
  await reader.read();
  // Wait until the stream is full and the watch is blocked.
  await new Promise((resolve) => setTimeout(resolve, 10));
  if (way === "disconnects") reader.cancel();
  else shared.remove("w");
  setTimeout(() => port.postMessage("responsive"), 10);
};
