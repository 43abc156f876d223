// Tests snapshot transfer between two simulated nodes, including resumption, message loss,
// corruption and crashes.

import { assert, assertEquals } from "@std/assert";
import {
  decodeTransferMessage,
  encodeTransferMessage,
  type SendOutcome,
  SnapshotReceiver,
  SnapshotSender,
  type SnapshotStore,
  SnapshotStream,
  type ToReceiver,
  type ToSender,
  type TransferMessage,
} from "../../src/snapshot/mod.ts";
import { Scheduler } from "../sim/world/clock.ts";
import { largeTest } from "../support/scale.ts";
import { chunksOf, readAll, SnapshotRig, source } from "./rig.ts";

const CHUNKS = chunksOf(10, [1000, 700_000, 5, 2_000_000, 0, 300_000]);
const CONTEXT = new Uint8Array([9, 8, 7]);

/** Two nodes connected by a link with 1 ms latency. Every message passes through the codec. */
class Pair {
  readonly scheduler = new Scheduler();
  readonly from: SnapshotRig;
  readonly to: SnapshotRig;
  sender!: SnapshotSender;
  receiver!: SnapshotReceiver;
  receiverStore!: SnapshotStore;
  readonly installed: { index: number; context: Uint8Array }[] = [];
  /**
   * Interceptor for messages to the receiver. It may replace a message, or return undefined to drop
   * it.
   */
  toReceiver: (message: ToReceiver) => ToReceiver | undefined = (message) => message;
  pieceBytes = 0;
  #transfers = 0;

  constructor(seed: string) {
    this.from = new SnapshotRig(`${seed} from`, this.scheduler);
    this.to = new SnapshotRig(`${seed} to`, this.scheduler);
    this.startReceiver();
  }

  startReceiver(): void {
    this.receiverStore = this.to.open();
    this.receiver = new SnapshotReceiver({
      store: this.receiverStore,
      clock: this.to.clock,
      isWanted: ({ group }) => group === 1,
      onInstalled: ({ metadata }, context) => {
        this.installed.push({ index: metadata.index, context });
      },
    });
  }

  send(from: SnapshotStore | SnapshotStream): Promise<SendOutcome> {
    const sender = new SnapshotSender({
      disk: this.from.disk,
      clock: this.from.clock,
      file: from instanceof SnapshotStream ? from : from.latest(1)!,
      transfer: ++this.#transfers,
      context: CONTEXT,
      send: (message) => {
        const delivered = this.toReceiver(message);
        if (delivered === undefined) return true;
        if (delivered.kind === "piece") this.pieceBytes += delivered.bytes.length;
        const bytes = encodeTransferMessage(delivered);
        const { receiver } = this;
        this.scheduler.schedule(1, () => {
          receiver.receive("a", decodeTransferMessage(bytes) as ToReceiver, (reply) => {
            const replyBytes = encodeTransferMessage(reply);
            this.scheduler.schedule(1, () => {
              sender.onReply(decodeTransferMessage(replyBytes) as ToSender);
            });
          });
        });
        return true;
      },
    });
    this.sender = sender;
    return sender.run();
  }

  async storeWithFile(): Promise<SnapshotStore> {
    const store = this.from.open();
    await this.scheduler.settle(store.write(source(10, CHUNKS)));
    return store;
  }
}

Deno.test("a transferred snapshot is installed intact and survives a power loss", async () => {
  const pair = new Pair("plain");
  const store = await pair.storeWithFile();
  const outcome = await pair.scheduler.settle(pair.send(store));
  assertEquals(outcome, { delivered: true, reason: "installed", damaged: false });
  assertEquals(pair.installed, [{ index: 10, context: CONTEXT }]);
  assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
  pair.to.kill({ powerCut: true });
  pair.startReceiver();
  assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
});

Deno.test("an interrupted transfer resumes at its last offset after the receiver crashes", async () => {
  const pair = new Pair("resume");
  const store = await pair.storeWithFile();
  const sizeBytes = store.latest(1)!.sizeBytes;
  pair.toReceiver = (message) => {
    if (pair.pieceBytes < sizeBytes / 2) return message;
    pair.sender.cancel("link lost");
    return undefined;
  };
  const broken = await pair.scheduler.settle(pair.send(store));
  assertEquals([broken.delivered, broken.reason], [false, "link lost"]);
  await pair.scheduler.runFor(100);
  pair.receiver.linkLost("a");
  pair.to.kill();
  pair.startReceiver();
  pair.toReceiver = (message) => message;
  const outcome = await pair.scheduler.settle(pair.send(store));
  assert(outcome.delivered, outcome.reason);
  assert(pair.pieceBytes < sizeBytes * 1.1, `${pair.pieceBytes} of ${sizeBytes}`);
  assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
});

Deno.test("the file of an abandoned transfer is deleted, also after a restart", async () => {
  for (const restarts of [false, true]) {
    const pair = new Pair("abandoned");
    const store = await pair.storeWithFile();
    pair.toReceiver = (message) =>
      pair.pieceBytes === 0 ? message : void pair.sender.cancel("gone");
    await pair.scheduler.settle(pair.send(store));
    await pair.scheduler.runFor(100);
    if (restarts) {
      pair.to.kill();
      pair.startReceiver();
    }
    const isKeptAfter = async (seconds: number) => {
      for (; seconds > 0; seconds--) {
        await pair.scheduler.runFor(1000);
        pair.receiver.tick();
      }
      return pair.to.disk.exists(pair.receiverStore.partPath(store.latest(1)!.metadata));
    };
    assertEquals([await isKeptAfter(10), await isKeptAfter(300)], [true, false]);
    pair.toReceiver = (message) => message;
    assert((await pair.scheduler.settle(pair.send(store))).delivered);
  }
});

Deno.test("lost pieces are sent again", async () => {
  const pair = new Pair("loss");
  const store = await pair.storeWithFile();
  let count = 0;
  pair.toReceiver = (message) =>
    message.kind === "piece" && ++count % 4 === 0 ? undefined : message;
  const outcome = await pair.scheduler.settle(pair.send(store));
  assert(outcome.delivered, outcome.reason);
  assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
});

Deno.test("an unanswered offer is repeated", async () => {
  const pair = new Pair("offer");
  const store = await pair.storeWithFile();
  let count = 0;
  pair.toReceiver = (message) => ++count === 1 ? undefined : message;
  assertEquals((await pair.scheduler.settle(pair.send(store))).reason, "installed");
});

Deno.test("a transfer that supersedes another makes its sender stop at once", async () => {
  const pair = new Pair("replace");
  const store = await pair.storeWithFile();
  pair.toReceiver = (message) =>
    message.kind === "piece" && message.transfer === 1 ? undefined : message;
  const first = pair.send(store);
  await pair.scheduler.runFor(100);
  const outcomes = await pair.scheduler.settle(Promise.all([first, pair.send(store)]));
  assertEquals(outcomes.map(({ reason }) => reason), ["rejected: busy", "installed"]);
});

Deno.test("a sender times out without replies and reports a damaged local file", async () => {
  const pair = new Pair("silence");
  const store = await pair.storeWithFile();
  pair.toReceiver = () => undefined;
  const silent = await pair.scheduler.settle(pair.send(store));
  assertEquals([silent.delivered, silent.reason], [false, "no reply"]);
  pair.toReceiver = (message) => message;
  const file = store.latest(1)!;
  pair.from.disk.rot(file.path, file.sizeBytes / 2 | 0, 16);
  const damaged = await pair.scheduler.settle(pair.send(store));
  assertEquals([damaged.delivered, damaged.damaged], [false, true]);
  assertEquals(pair.installed, []);
  assertEquals(pair.receiverStore.latest(1), undefined);
});

Deno.test("a receiver rejects corrupt pieces, unwanted groups and snapshots that do not fit", async () => {
  const pair = new Pair("refuse");
  const store = await pair.storeWithFile();
  pair.toReceiver = (message) => {
    if (message.kind !== "piece") return message;
    const bytes = message.bytes.slice();
    bytes[bytes.length >> 1] ^= 1;
    return { ...message, bytes };
  };
  const outcome = await pair.scheduler.settle(pair.send(store));
  assertEquals(outcome.reason, "rejected: damaged");
  assertEquals(pair.to.disk.list("snapshots"), []);
  pair.toReceiver = (message) =>
    message.kind === "offer"
      ? { ...message, metadata: { ...message.metadata, group: 5 } }
      : message;
  assertEquals((await pair.scheduler.settle(pair.send(store))).reason, "rejected: not-wanted");
  pair.toReceiver = (message) => message;
  pair.to.disk.quotaBytes = 10_000;
  assertEquals((await pair.scheduler.settle(pair.send(store))).reason, "rejected: no-space");
  assertEquals(pair.installed, []);
});

largeTest(
  "a receiver that crashes at any disk call has either the complete file or none",
  async () => {
    for (let call = 1;; call++) {
      const pair = new Pair(`crash ${call}`);
      const store = await pair.storeWithFile();
      let calls = 0;
      pair.to.disk.onCall = () => {
        if (++calls === call) pair.to.kill({ powerCut: true });
        return undefined;
      };
      const first = pair.send(store);
      await pair.scheduler.runFor(300);
      pair.to.disk.onCall = undefined;
      if (calls < call) {
        assert((await pair.scheduler.settle(first)).delivered);
        return;
      }
      pair.sender.cancel("the peer died");
      await pair.scheduler.settle(first);
      pair.startReceiver();
      const survived = await pair.scheduler.settle(readAll(pair.receiverStore));
      if (survived !== undefined) assertEquals(survived, CHUNKS);
      else assertEquals(pair.installed, []);
      assert((await pair.scheduler.settle(pair.send(store))).delivered);
      assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
    }
  },
);

Deno.test("transfer messages round-trip through the codec and malformed input is rejected", () => {
  const metadata = { group: 3, index: 2 ** 40, term: 7, confState: new Uint8Array([1, 2]) };
  const messages: TransferMessage[] = [
    { kind: "offer", transfer: 5, metadata, sizeBytes: 2 ** 33, context: CONTEXT },
    { kind: "piece", transfer: 5, offset: 2 ** 34, last: true, bytes: CONTEXT },
    { kind: "accept", transfer: 5, offset: 12 },
    { kind: "done", transfer: 5 },
    { kind: "refuse", transfer: 5, reason: "no-space" },
  ];
  for (const message of messages) {
    const bytes = encodeTransferMessage(message);
    assertEquals(decodeTransferMessage(bytes), message);
    assertEquals(decodeTransferMessage(bytes.subarray(0, 8)), undefined);
    if (message.kind !== "piece") {
      assertEquals(decodeTransferMessage(bytes.subarray(0, bytes.length - 1)), undefined);
    }
  }
  assertEquals(decodeTransferMessage(new Uint8Array(20)), undefined);
});

Deno.test("a transfer whose link is lost while its last piece is written can be resumed", async () => {
  const pair = new Pair("lost during a write");
  const store = await pair.storeWithFile();
  const { sizeBytes } = store.latest(1)!;
  const { disk } = pair.receiverStore;
  const open = disk.open.bind(disk);
  let isLost = false;
  let syncsAfterClose = 0;
  disk.open = (...args) => {
    const file = open(...args);
    const [write, sync, close] = [file.write, file.sync, file.close].map((f) => f.bind(file));
    let isClosed = false;
    file.close = () => {
      isClosed = true;
      close();
    };
    file.sync = () => {
      if (isClosed) syncsAfterClose++;
      return sync();
    };
    file.write = async (bytes, offset) => {
      await write(bytes, offset);
      if (isLost || offset + bytes.length < sizeBytes) return;
      isLost = true;
      pair.receiver.linkLost("a");
      pair.sender.cancel("link lost");
    };
    return file;
  };
  assertEquals((await pair.scheduler.settle(pair.send(store))).reason, "link lost");
  await pair.scheduler.runFor(100);
  assertEquals([syncsAfterClose, pair.installed], [0, []]);
  assert((await pair.scheduler.settle(pair.send(store))).delivered);
  assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
});

Deno.test("a checkpoint is never sent, even if it replaced an image after the transfer was queued", async () => {
  const pair = new Pair("checkpoint");
  const store = await pair.storeWithFile();
  const image = store.latest(1)!;
  await pair.scheduler.settle(store.write({ ...source(10, CHUNKS), kind: "checkpoint" }));
  const outcome = await pair.scheduler.settle(pair.send({ latest: () => image } as never));
  assertEquals([outcome.delivered, outcome.damaged, pair.pieceBytes], [false, false, 0]);
  assertEquals(pair.to.disk.list("snapshots"), []);
});

const LONG_CHUNKS = chunksOf(10, [...new Array(60).fill(100_000), 0, 700_000, 5]);

/** Creates a stream of `LONG_CHUNKS` that counts its passes. `before` runs ahead of each chunk. */
function countedStream(before: (position: number) => Promise<void> | void = () => {}) {
  const counts = { passes: 0 };
  const stream = new SnapshotStream(source(10, []).metadata, 7e6, async function* () {
    counts.passes++;
    for (const [position, chunk] of LONG_CHUNKS.entries()) {
      await before(position);
      yield chunk;
    }
  });
  return { stream, counts };
}

/** Sends until the link breaks at the first piece beyond `offset`. */
async function interrupt(pair: Pair, from: SnapshotStore | SnapshotStream, offset: number) {
  pair.toReceiver = (message) =>
    message.kind === "piece" && message.offset > offset ? undefined : message;
  assertEquals((await pair.scheduler.settle(pair.send(from))).delivered, false);
  pair.toReceiver = (message) => message;
  pair.receiver.linkLost("a");
}

Deno.test("a stream delivers the bytes of the image file, and writes nothing on the sender", async () => {
  const pair = new Pair("stream");
  assert((await pair.scheduler.settle(pair.send(countedStream().stream))).delivered);
  assertEquals(pair.from.disk.dump().size, 0);
  await pair.scheduler.settle(pair.from.open().write(source(10, LONG_CHUNKS)));
  const [sent, written] = [pair.to, pair.from].map(({ disk }) => [...disk.dump().values()][0]);
  assert(sent.length === written.length && sent.every((byte, i) => byte === written[i]));
});

Deno.test("an interrupted stream resumes without encoding the state again", async () => {
  const pair = new Pair("stream resume");
  const { stream, counts } = countedStream();
  await interrupt(pair, stream, 4e6);
  assert((await pair.scheduler.settle(pair.send(stream))).delivered);
  assertEquals(counts.passes, 1);
  assert(pair.pieceBytes < 6.8e6, `${pair.pieceBytes} bytes were sent`);
  assert(await pair.scheduler.settle(pair.receiverStore.verify(pair.receiverStore.latest(1)!)));
});

Deno.test("a stream starts over for a receiver that lost its partial file", async () => {
  const pair = new Pair("stream restart");
  const { stream, counts } = countedStream();
  await interrupt(pair, stream, 4e6);
  pair.receiverStore.removeParts(1);
  assert((await pair.scheduler.settle(pair.send(stream))).delivered);
  assertEquals(counts.passes, 2);
});

Deno.test("a new stream continues a partial file that another sender began", async () => {
  const pair = new Pair("stream seek");
  await interrupt(pair, countedStream().stream, 4e6);
  assert((await pair.scheduler.settle(pair.send(countedStream().stream))).delivered);
  assert(pair.pieceBytes < 6.8e6, `${pair.pieceBytes} bytes were sent`);
});

Deno.test("a partial file whose frames differ from the sender's does not block later transfers", async () => {
  const pair = new Pair("misaligned");
  await interrupt(pair, countedStream().stream, 1e6);
  const store = await pair.storeWithFile();
  const first = await pair.scheduler.settle(pair.send(store));
  await pair.scheduler.runFor(100);
  const second = await pair.scheduler.settle(pair.send(store));
  assertEquals([first.delivered, first.damaged, second.delivered], [false, false, true]);
  assertEquals(await pair.scheduler.settle(readAll(pair.receiverStore)), CHUNKS);
});

Deno.test("a stream whose reads take longer than the reply timeout is delivered", async () => {
  const pair = new Pair("slow stream");
  const { stream } = countedStream((position) => {
    if (position === 30) return new Promise((resolve) => pair.from.clock.setTimer(15_000, resolve));
  });
  assert((await pair.scheduler.settle(pair.send(stream))).delivered);
});

Deno.test("a stream that cannot be read fails the transfer and installs nothing", async () => {
  const pair = new Pair("broken stream");
  const { stream } = countedStream((position) => {
    if (position === 30) throw new Error("unreadable");
  });
  const { delivered, reason } = await pair.scheduler.settle(pair.send(stream));
  assertEquals([delivered, reason, pair.installed], [false, "Error: unreadable", []]);
});
