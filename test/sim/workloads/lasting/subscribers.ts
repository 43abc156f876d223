// Redis subscribers of one channel. A message arrives at most once, and may be lost, so a
// subscriber is served if it gets a message that is published now.

import type { SimNode } from "../../world/sim_node.ts";
import { type BurstHost, requireThat } from "../burst.ts";
import { call, Listeners, type Session } from "./listeners.ts";

const DELIVERY_MS = 50;

export class Subscribers extends Listeners {
  /** The messages that each client has received. */
  readonly #received = this.clients.map((): number[] => []);
  #count = 0;

  constructor(host: BurstHost, clientCount: number) {
    super(host, clientCount, "channel");
  }

  protected async listen(session: Session): Promise<string | undefined> {
    const redis = await this.dial(session);
    if (redis === undefined) return undefined;
    redis.onMessage = (message) => {
      if (!Array.isArray(message) || !`${message[0]}`.endsWith("message")) return;
      this.#received[session.client].push(Number(message.at(-1)));
    };
    const command = this.host.env.random.pick([
      ["SUBSCRIBE", this.key],
      ["PSUBSCRIBE", `${this.key}*`],
    ]);
    if (await call(redis, command) instanceof Error) return undefined;
    session.isListening = true;
    await redis.closed;
    return "connection closed";
  }

  protected async produce(node: SimNode): Promise<boolean> {
    return (await this.send(node, ["PUBLISH", this.key, ++this.#count])).failure === undefined;
  }

  protected async findUnserved(node: SimNode): Promise<string | undefined> {
    await this.produce(node);
    await this.host.env.sleep(DELIVERY_MS);
    for (const [client, messages] of this.#received.entries()) {
      const text = `${this.describe(client)} has the messages ${messages} of ${this.#count}`;
      const isOnce = new Set(messages).size === messages.length;
      requireThat("a message arrives at most once", isOnce, () => text);
      if (!messages.includes(this.#count)) return text;
    }
    return undefined;
  }
}
