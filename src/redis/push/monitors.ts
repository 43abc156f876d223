// MONITOR: streams the commands of all nodes to administrators. A node with a monitor renews a lease
// at the others every second, and a node that holds such a lease broadcasts its lines. Delivery is
// at most once, as for Pub/Sub. While nobody monitors, a command only tests `isActive`.

import { registerGauges } from "../../base/gauges.ts";
import { BROADCAST_SIZE_BYTES_MAX, REDIS_MONITOR_LINE_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { Ticker } from "../../node/ticker.ts";
import type { Clock } from "../../platform/ports.ts";
import { Status } from "../../redis_data/resp/reply.ts";
import type { Client } from "../client.ts";
import type { CommandInfo } from "../commands/command_info.ts";
import type { PeerQueries } from "../peer_queries.ts";
import { redactSecrets } from "../slow_log.ts";
import { sharePush } from "./shared_push.ts";

const RENEWAL_MS = 1000;
/** Number of renewal intervals that a lease lasts, which allows for a few lost renewals. */
const LEASE_INTERVALS = 4;

const ESCAPES: Readonly<Record<string, string>> = {
  "\\": "\\\\",
  '"': '\\"',
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\x07": "\\a",
  "\b": "\\b",
};

function escapeByte(byte: string): string {
  return ESCAPES[byte] ?? `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
}

/**
 * Quotes a request as Redis does, but abbreviates a long one. Returns undefined for an
 * administrative command, which Redis does not show either.
 */
export function quoteRequest(command: CommandInfo, request: readonly string[]): string | undefined {
  if (command.flags.includes("admin")) return undefined;
  let text = "";
  for (const [at, word] of redactSecrets(command.name, request).entries()) {
    const room = REDIS_MONITOR_LINE_SIZE_BYTES_MAX - text.length;
    if (room <= 0) return `${text} "... (${request.length - at} more arguments)"`;
    const rest = word.length > room ? `... (${word.length - room} more bytes)` : "";
    text += ` "${word.slice(0, room).replace(/[^ -~]|["\\]/g, escapeByte)}${rest}"`;
  }
  return text;
}

export class Monitors {
  /** Whether commands must be reported, because some node has a monitor. */
  isActive = false;
  readonly #clock: Clock;
  readonly #peers: PeerQueries;
  readonly #clients = new Set<Client>();
  readonly #ticker: Ticker;
  /** Number of intervals for which other nodes still want this node's lines. */
  #leaseIntervals = 0;
  /** The lines of this turn of the event loop. */
  #lines: string[] = [];
  #sizeBytes = 0;

  constructor(clock: Clock, peers: PeerQueries) {
    this.#clock = clock;
    this.#peers = peers;
    this.#ticker = new Ticker(clock, RENEWAL_MS, () => {
      if (this.#clients.values().some(seesAllNodes)) void peers.ask({ monitor: true });
      this.#leaseIntervals = Math.max(0, this.#leaseIntervals - 1);
      this.#update();
    });
    peers.on("monitor", () => {
      this.#leaseIntervals = LEASE_INTERVALS;
      this.#update();
    });
    peers.on("monitored", ({ monitored }: { monitored: readonly string[] }) => {
      this.#deliver(monitored, [...this.#clients].filter(seesAllNodes));
    });
    registerGauges(clock, { "monitors": () => this.#clients.size });
  }

  /** Makes the client a monitor. Resolves once the nodes that respond promptly report to it. */
  async begin(client: Client): Promise<void> {
    if (seesAllNodes(client)) await this.#peers.gatherBriefly({ monitor: true }, this.#clock);
    // No line may precede the reply.
    this.#flush();
    client.isMonitoring = true;
    this.#clients.add(client);
    this.#update();
  }

  end(client: Client): void {
    client.isMonitoring = false;
    if (this.#clients.delete(client)) this.#update();
  }

  stop(): void {
    this.#ticker.stop();
  }

  #update(): void {
    this.isActive = this.#clients.size > 0 || this.#leaseIntervals > 0;
    if (this.isActive) this.#ticker.start();
    else this.#ticker.stop();
  }

  /** Reports the result of `quoteRequest`. `source` is the client's address, or `lua`. */
  report(database: number, source: string, quoted: string | undefined): void {
    if (quoted === undefined || !this.isActive) return;
    if (this.#lines.length === 0) this.#clock.defer(() => this.#flush());
    const line = `${(this.#clock.wallMs() / 1000).toFixed(6)} [${database} ${source}]${quoted}`;
    this.#lines.push(line);
    this.#sizeBytes += line.length;
    if (this.#sizeBytes >= BROADCAST_SIZE_BYTES_MAX) this.#flush();
  }

  #flush(): void {
    const lines = this.#lines;
    if (lines.length === 0) return;
    this.#lines = [];
    this.#sizeBytes = 0;
    this.#deliver(lines, [...this.#clients]);
    if (this.#leaseIntervals > 0) void this.#peers.ask({ monitored: lines });
  }

  /** Pushes lines. The limit on unread pushes closes the connection of a slow monitor. */
  #deliver(lines: readonly string[], clients: readonly Client[]): void {
    const pushes = lines.map((line) => sharePush(new Status(line), clients.length));
    for (const client of clients) for (const push of pushes) client.line.push(push);
  }
}

function seesAllNodes({ isClusterMode }: Client): boolean {
  return !isClusterMode;
}
