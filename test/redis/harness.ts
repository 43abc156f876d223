// Test harness that runs the Redis frontend on a fake node with the real state machine. Tests
// connect to it over an in-memory network.

import process from "node:process";
import { RedisServer, type RedisServerOptions } from "../../src/redis/mod.ts";
import { OPEN_ACCESS } from "./open_access.ts";
import { DenoClock, NodeDigest } from "../../src/platform/deno/mod.ts";
import type { Log, TimerHandle } from "../../src/platform/ports.ts";
import { txnLimits } from "../../src/store/mod.ts";
import { failureOf, FakeNode, withBatcher } from "../http/fake_node.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { VirtualClock } from "../support/virtual_clock.ts";
import { TestClient } from "./client.ts";
import { MemoryNetwork } from "./memory_network.ts";

/** Shared, because two servers on one node must not have the same session. */
const sessionIds = new SeededRandom(0x5e55);

const PLAIN = "127.0.0.1:1";
const STRICT = "127.0.0.1:2";

/** Fake node that attaches the transaction limits to each transaction, as a real node does. */
export class LimitingNode extends FakeNode {
  override write(...[command, ...rest]: Parameters<FakeNode["write"]>) {
    const limited = command.kind === "txn" ? { ...command, limits: txnLimits() } : command;
    return super.write(limited, ...rest);
  }
}

/**
 * A clock for a server with real connections. Its wall time and its timers are real, except that
 * with `holdsTimers`, timers of 1 s or more are virtual.
 */
export class ManualClock extends VirtualClock {
  readonly #real = new DenoClock();
  readonly #holdsTimers: boolean;

  constructor({ holdsTimers = false } = {}) {
    super({ runsDeferred: true });
    this.#holdsTimers = holdsTimers;
  }

  override wallMs(): number {
    return this.#real.wallMs();
  }

  override setTimer(delayMs: number, callback: () => void): TimerHandle {
    if (this.#holdsTimers && delayMs >= 1000) return super.setTimer(delayMs, callback);
    return this.#real.setTimer(delayMs, callback);
  }
}

export class TestRedisServer implements AsyncDisposable {
  readonly node = new LimitingNode();
  readonly network = new MemoryNetwork();
  readonly server: RedisServer;
  readonly door: RedisServer["context"];
  readonly logged: string[] = [];

  private constructor(options: Partial<RedisServerOptions>) {
    const log: Log = {
      log: (level, message, fields) =>
        void this.logged.push(`${level}: ${message} ${JSON.stringify(fields ?? {})}`),
      with: () => log,
    };
    const { clock } = options;
    if (clock !== undefined) this.node.readWallMs = () => clock.wallMs();
    this.server = new RedisServer({
      clock: new DenoClock(),
      random: new SeededRandom(1),
      digest: new NodeDigest(),
      log,
      network: this.network,
      broadcast: { ask: () => Promise.resolve([]), askEach: () => [], listen: () => {} },
      forwarder: { ask: () => Promise.resolve(failureOf("no-leader")), listen: () => {} },
      access: OPEN_ACCESS,
      requestTimeoutMs: 1000,
      memoryBytes: () => 1,
      cpuSeconds: () => {
        const { user, system } = process.cpuUsage();
        return (user + system) / 1e6;
      },
      ...options,
      service: withBatcher(options.service ?? this.node, clock ?? new DenoClock(), sessionIds),
    });
    this.door = this.server.context;
  }

  static async open(options: Partial<RedisServerOptions> = {}): Promise<TestRedisServer> {
    const test = new TestRedisServer(options);
    await test.server.listen(PLAIN, false);
    await test.server.listen(STRICT, true);
    return test;
  }

  /** Opens a server whose clock stands still, so that no time slice ends a batch. */
  static openUnhurried(): Promise<TestRedisServer> {
    return TestRedisServer.open({ clock: new ManualClock() });
  }

  async client({ isClusterMode = false } = {}): Promise<TestClient> {
    return new TestClient(await this.network.dial(isClusterMode ? STRICT : PLAIN));
  }

  /** Sets partition time. It advances only with writes, so this method writes a key. */
  async setTime(client: TestClient, timeMs: number): Promise<void> {
    this.node.timeMs = timeMs;
    await client.call("SET", "clock", timeMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server.stop(1000);
  }
}
