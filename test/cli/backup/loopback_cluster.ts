// Test fixture: a single fake node that serves the real HTTP API and state machine on a loopback
// socket. Tests can truncate its responses or reject requests.

import { assertEquals } from "@std/assert";
import { randomBytes } from "node:crypto";
import { CHANGES_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { createApp } from "../../../src/http/app.ts";
import { problem } from "../../../src/http/problem.ts";
import { DenoClock, DenoRandom, NodeDigest } from "../../../src/platform/deno/mod.ts";
import type { Log } from "../../../src/platform/ports.ts";
import { editsFromJson } from "../../../src/store/mod.ts";
import type { TxnCommand } from "../../../src/store/types.ts";
import { FakeNode } from "../../http/fake_node.ts";
import { scanStore } from "../../store/scan.ts";

class LoopbackNode extends FakeNode {
  readonly #clusterId: string;
  http = "";

  constructor(clusterId: string) {
    super();
    this.#clusterId = clusterId;
  }

  override cluster() {
    const view = super.cluster();
    const [member] = view.members;
    const replicas = [member.nodeId];
    return {
      ...view,
      clusterId: this.#clusterId,
      members: [{ ...member, http: this.http }],
      routing: this.partitions.map((partition, i) => ({
        partition,
        // The fake node partitions by key prefix, which hash slots cannot express. The map gives
        // all slots to the first partition, whose session is then used for every write.
        slots: i === 0 ? [[0, 16384] as const] : [],
        replicas,
        leader: member.nodeId,
      })),
    };
  }
}

/** Returns the byte limit for a response, "refuse" to reject the request, or undefined. */
export type Cut = (path: string) => number | "refuse" | undefined;

export class LoopbackCluster implements AsyncDisposable {
  readonly node: LoopbackNode;
  /** Paths and query strings of all requests received. */
  readonly asked: string[] = [];
  cut: Cut = () => undefined;
  /** Returns a promise for which a request waits, if it should. */
  delay: (path: string) => Promise<unknown> | undefined = () => undefined;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  #app;

  constructor(clusterId: string) {
    this.node = new LoopbackNode(clusterId);
    this.#app = this.#createApp();
    this.#server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen: () => {} },
      (request) => this.#handle(request),
    );
    this.node.http = `127.0.0.1:${this.#server.addr.port}`;
  }

  get url(): string {
    return this.node.http;
  }

  #createApp() {
    const log: Log = { log: () => {}, with: () => log };
    return createApp(this.node, {
      clock: new DenoClock(),
      digest: new NodeDigest(),
      random: new DenoRandom(),
      log,
      requestTimeoutMs: 5000,
      bodyIdleMs: 5000,
    });
  }

  /** Simulates a process restart, which discards the frozen states of dumps. */
  restart(): void {
    for (const listener of [...this.node.stopListeners]) listener();
    this.#app = this.#createApp();
  }

  async #handle(request: Request): Promise<Response> {
    const { pathname, search } = new URL(request.url);
    const path = pathname + search;
    this.asked.push(path);
    await this.delay(path);
    const limitBytes = this.cut(path);
    if (limitBytes === "refuse") {
      await request.body?.cancel();
      return problem("forbidden", "not here, not now");
    }
    const response = await this.#app.fetch(request);
    if (limitBytes === undefined || response.body === null) return response;
    const reader = response.body.getReader();
    let sent = 0;
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        const { done, value } = await reader.read();
        if (done) return controller.close();
        sent += value.length;
        if (sent <= limitBytes) return controller.enqueue(value);
        await reader.cancel();
        controller.close();
      },
      cancel: () => reader.cancel(),
    });
    return new Response(body, { status: response.status, headers: response.headers });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const listener of [...this.node.stopListeners]) listener();
    await this.#server.shutdown();
  }
}

/** Returns the cluster's client-visible contents, excluding revisions. */
export function seen(cluster: LoopbackCluster): Map<string, unknown> {
  const records = [...cluster.node.stores.values()].flatMap((store) =>
    [...scanStore(store)]
      .map(({ key, value, contentType, expiresAtMs }): [string, unknown] => {
        const ttlMs = expiresAtMs === undefined ? undefined : expiresAtMs - store.timeMs;
        return [key, { value, contentType, ttlMs }];
      })
  );
  return new Map(records.sort(([a], [b]) => a < b ? -1 : 1));
}

/**
 * Creates and deletes a large collection and a string in one revision, as a batch of Redis commands
 * does. The string fills a page of changes, which therefore ends before the string's delete.
 */
export async function writeTransientKeys({ node }: LoopbackCluster): Promise<void> {
  const contentType = "application/x-redis-list+json";
  const { edits } = editsFromJson(contentType, '["item"]', true)!;
  const value = randomBytes(CHANGES_SIZE_BYTES_MAX);
  const command: TxnCommand = {
    kind: "txn",
    compares: [{ target: "revision", operator: "=", key: "list", revision: 0 }],
    then: [
      { kind: "edit", key: "list", contentType, isNew: true, edits },
      { kind: "delete", key: "list" },
      { kind: "put", key: "string", value, contentType: "application/octet-stream" },
      { kind: "delete", key: "string" },
    ],
    else: [],
  };
  const response = await node.write(command, undefined, { forward: "forward", timeoutMs: 1 });
  assertEquals(response.ok && response.applied.result.kind, "txn");
}

/** A temporary directory that is removed on disposal. */
export class Folder implements Disposable {
  readonly path = Deno.makeTempDirSync({ prefix: "pontoon-backup-" });
  file(name: string): string {
    return `${this.path}/${name}`;
  }
  [Symbol.dispose](): void {
    Deno.removeSync(this.path, { recursive: true });
  }
}
