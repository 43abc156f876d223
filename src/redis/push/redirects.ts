// Carries invalidations to a connection on another node, for CLIENT TRACKING REDIRECT. Broadcasts
// can be lost, so each link has sequence numbers and a lease (invariant: redirects-fail-safe):
//
// - The sender numbers its messages, and sends an empty one every second. At a gap, the receiver
//   invalidates everything.
// - The sender closes its tracking connections if the receiver does not confirm the link in time.
//   Their later reads could not be invalidated.
// - A receiver that hears nothing for a little longer invalidates everything, and drops the link.

import { registerGauges } from "../../base/gauges.ts";
import type { NodeId } from "../../base/ids.ts";
import { BROADCAST_SIZE_BYTES_MAX, REDIS_REDIRECT_LEASE_MS } from "../../base/limits.ts";
import { Ticker } from "../../node/ticker.ts";
import type { Clock } from "../../platform/ports.ts";
import { PushReply } from "../../redis_data/resp/reply.ts";
import type { Client } from "../client.ts";
import type { PeerQueries } from "../peer_queries.ts";
import { INVALIDATION_CHANNEL } from "./channel_access.ts";

const HEARTBEAT_MS = 1000;
/** The sender checks its lease once per heartbeat, and must give up first. */
const RECEIVER_LEASE_MS = REDIS_REDIRECT_LEASE_MS + 2 * HEARTBEAT_MS;

/** The names of the keys to invalidate, or null for all keys. */
export type Invalidation = readonly string[] | null;

/** Sends an invalidation to a connection of this node. */
export function pushInvalidation(target: Client, names: Invalidation, isRedirected: boolean): void {
  if (target.resp === 3) target.line.push(new PushReply(["invalidate", names]));
  else if (isRedirected && target.listening.channel.has(INVALIDATION_CHANNEL)) {
    target.line.push(new PushReply(["message", INVALIDATION_CHANNEL, names]));
  }
}

/** A link as both nodes know it. Sent as JSON, like the three types below: do not rename. */
interface LinkName {
  /** ID of the connection that opened the link, and the link's number on its node. */
  readonly link: string;
  /** ID of the receiving connection. */
  readonly id: number;
  /** Digest of the token that the receiving connection must have. */
  readonly token: string;
}

interface LinkMessage extends LinkName {
  readonly sequence: number;
  readonly names: Invalidation;
  readonly isLast?: boolean;
}

interface ConfirmQuery {
  readonly confirmRedirects: readonly LinkName[];
}

interface Confirmation {
  readonly nodeId: NodeId;
  readonly links: readonly string[];
}

interface Outgoing {
  readonly name: LinkName;
  readonly nodeId: NodeId;
  sequence: number;
  confirmedMs: number;
}

interface Incoming {
  readonly name: LinkName;
  sequence: number;
  heardMs: number;
}

export interface RedirectsOptions {
  readonly clock: Clock;
  readonly peers: PeerQueries;
  getNodeId(): NodeId;
  digestOf(text: string): string;
  findClient(id: number): Client | undefined;
  clients(): IteratorObject<Client>;
}

/** Returns the key of the link that the connections with one token share to a target. */
function toLinkKey({ token }: Client, id: number): string {
  return `${id} ${token ?? ""}`;
}

export class Redirects {
  readonly #options: RedirectsOptions;
  readonly #outgoing = new Map<string, Outgoing>();
  readonly #incoming = new Map<string, Incoming>();
  /** The invalidations of this turn of the event loop. */
  readonly #unsent = new Map<Outgoing, { names: string[] | null; sizeBytes: number }>();
  readonly #ticker: Ticker;
  #linkCount = 0;

  constructor(options: RedirectsOptions) {
    this.#options = options;
    this.#ticker = new Ticker(options.clock, HEARTBEAT_MS, () => {
      this.#renewOutgoing();
      this.#expireIncoming();
      if (this.#outgoing.size + this.#incoming.size === 0) this.#ticker.stop();
    });
    options.peers.on("confirmRedirects", (query: ConfirmQuery) => this.#confirm(query));
    options.peers.on("invalidate", ({ invalidate }: { invalidate: readonly LinkMessage[] }) => {
      for (const message of invalidate) this.#receive(message);
    });
    registerGauges(options.clock, {
      "tracking redirects": () => this.#outgoing.size + this.#incoming.size,
    });
  }

  stop(): void {
    this.#ticker.stop();
  }

  // ---------------------------------------------------------------------------- the sender

  /** Links to the connection with this ID and the client's token. Returns false if none is found. */
  async open(client: Client, id: number): Promise<boolean> {
    const { clock, peers } = this.#options;
    const key = toLinkKey(client, id);
    if (this.#outgoing.has(key)) return true;
    const name = {
      link: `${client.id} ${this.#linkCount++}`,
      id,
      token: this.#digestToken(client),
    };
    const confirmedMs = clock.monotonicMs();
    const hasLink = ({ links }: Confirmation) => links.length > 0;
    const found = (await peers.gatherBriefly({ confirmRedirects: [name] }, clock, hasLink))
      .find(hasLink);
    if (found === undefined) return false;
    const link = { name, nodeId: found.nodeId, sequence: 0, confirmedMs };
    // Another connection may have opened the same link meanwhile.
    if (this.#outgoing.has(key)) this.#broadcast([this.#toMessage(link, [], true)]);
    else this.#outgoing.set(key, link);
    this.#ticker.start();
    return true;
  }

  /** Sends an invalidation over a link. Returns false if its target is gone. */
  send(client: Client, id: number, names: Invalidation): boolean {
    const link = this.#outgoing.get(toLinkKey(client, id));
    if (link === undefined) return false;
    if (this.#unsent.size === 0) this.#options.clock.defer(() => this.#flush());
    const unsent = this.#unsent.get(link) ?? { names: [], sizeBytes: 0 };
    this.#unsent.set(link, unsent);
    if (names === null) unsent.names = null;
    for (const name of names ?? []) {
      unsent.names?.push(name);
      unsent.sizeBytes += name.length + 3;
    }
    if (unsent.sizeBytes > BROADCAST_SIZE_BYTES_MAX) unsent.names = null;
    return true;
  }

  #flush(): void {
    for (const [link, { names }] of this.#unsent) this.#broadcast([this.#toMessage(link, names)]);
    this.#unsent.clear();
  }

  #toMessage(link: Outgoing, names: Invalidation, isLast = false): LinkMessage {
    return { ...link.name, sequence: ++link.sequence, names, ...isLast && { isLast } };
  }

  #broadcast(messages: readonly LinkMessage[]): void {
    void this.#options.peers.ask({ invalidate: messages });
  }

  #renewOutgoing(): void {
    if (this.#outgoing.size === 0) return;
    const { clock, peers } = this.#options;
    const nowMs = clock.monotonicMs();
    const users = Map.groupBy(
      this.#options.clients().filter(({ tracked }) => tracked?.options.redirect !== undefined),
      (client) => toLinkKey(client, client.tracked!.options.redirect!),
    );
    this.#flush();
    const heartbeats: LinkMessage[] = [];
    for (const [key, link] of this.#outgoing) {
      const hasLapsed = nowMs - link.confirmedMs > REDIS_REDIRECT_LEASE_MS;
      if (hasLapsed) users.get(key)?.forEach(({ line }) => line.close());
      const isLast = hasLapsed || !users.has(key);
      if (isLast) this.#outgoing.delete(key);
      heartbeats.push(this.#toMessage(link, hasLapsed ? null : [], isLast));
    }
    this.#broadcast(heartbeats);
    const asked = [...this.#outgoing];
    if (asked.length === 0) return;
    const query: ConfirmQuery = { confirmRedirects: asked.map(([, { name }]) => name) };
    void peers.find(query, {
      includesReadReplicas: true,
      accepts: ({ nodeId, links }: Confirmation) => {
        const confirmed = new Set(links);
        for (const [key, link] of asked) {
          if (link.nodeId !== nodeId || this.#outgoing.get(key) !== link) continue;
          if (!confirmed.has(link.name.link)) this.#outgoing.delete(key);
          link.confirmedMs = Math.max(link.confirmedMs, nowMs);
        }
        return false;
      },
    });
  }

  // ---------------------------------------------------------------------------- the receiver

  #digestToken({ token }: Client): string {
    return token === undefined ? "" : this.#options.digestOf(token);
  }

  #findTarget({ id, token }: LinkName): Client | undefined {
    const target = this.#options.findClient(id);
    return target !== undefined && this.#digestToken(target) === token ? target : undefined;
  }

  /** Returns the state of a link, which is new if this node has not heard of it or has dropped it. */
  #accept({ link, id, token }: LinkName): Incoming {
    const heardMs = this.#options.clock.monotonicMs();
    const incoming = this.#incoming.get(link) ??
      { name: { link, id, token }, sequence: 0, heardMs };
    this.#incoming.set(link, incoming);
    this.#ticker.start();
    return incoming;
  }

  #confirm({ confirmRedirects }: ConfirmQuery): Confirmation {
    const own = confirmRedirects.filter((name) => this.#findTarget(name) !== undefined);
    for (const name of own) this.#accept(name);
    return { nodeId: this.#options.getNodeId(), links: own.map(({ link }) => link) };
  }

  #receive(message: LinkMessage): void {
    const target = this.#findTarget(message);
    if (target === undefined) return;
    const incoming = this.#accept(message);
    const names = message.sequence === incoming.sequence + 1 ? message.names : null;
    incoming.sequence = message.sequence;
    incoming.heardMs = this.#options.clock.monotonicMs();
    if (message.isLast) this.#incoming.delete(message.link);
    if (names?.length !== 0) pushInvalidation(target, names, true);
  }

  #expireIncoming(): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [link, { name, heardMs }] of this.#incoming) {
      if (nowMs - heardMs <= RECEIVER_LEASE_MS) continue;
      this.#incoming.delete(link);
      const target = this.#findTarget(name);
      if (target !== undefined) pushInvalidation(target, null, true);
    }
  }
}
