// TCP proxies for directed peer links, with configurable delay and loss. Each line on standard
// input names a node whose traffic is dropped while its connections stay open. An empty line heals
// the fault.

import { TextLineStream } from "@std/streams";
import { LinkDelayModel } from "./link_delay.ts";

interface Link {
  readonly from: string;
  readonly to: string;
  readonly port: number;
  readonly target: string;
}

const { links, delayMs = 0, lossChance = 0 }: {
  readonly links: readonly Link[];
  readonly delayMs?: number;
  readonly lossChance?: number;
} = JSON.parse(Deno.args[0]);
let swallowed = "";

async function pump(link: Link, from: Deno.TcpConn, to: Deno.TcpConn): Promise<void> {
  const passage = new LinkDelayModel(delayMs, lossChance);
  let sent: Promise<unknown> = Promise.resolve();
  try {
    for (;;) {
      const buffer = new Uint8Array(16 * 1024);
      const count = await from.read(buffer);
      if (count === null) break;
      if (link.from === swallowed || link.to === swallowed) continue;
      const arrival = passage.next();
      sent = sent.then(async () => {
        await arrival;
        for (let at = 0; at < count;) at += await to.write(buffer.subarray(at, count));
      });
      // Pipeline chunks only on a delayed link. Otherwise wait for each write, which preserves
      // backpressure.
      if (delayMs === 0) await sent;
      else sent.catch(() => {});
    }
    await sent;
  } catch {
    // One side failed, so close both.
  }
  for (const connection of [from, to]) {
    try {
      connection.close();
    } catch {
      // The other direction has already closed the connection.
    }
  }
}

for (const link of links) {
  (async () => {
    for await (const accepted of Deno.listen({ hostname: "127.0.0.1", port: link.port })) {
      const [hostname, port] = link.target.split(":");
      Deno.connect({ hostname, port: Number(port) }).then((target) => {
        target.setNoDelay(true);
        accepted.setNoDelay(true);
        pump(link, accepted, target);
        pump(link, target, accepted);
      }, () => accepted.close());
    }
  })();
}

const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
  .pipeThrough(new TextLineStream());
for await (const line of lines) swallowed = line;
Deno.exit(0);
