// Implements `Admin` over the HTTP API. A change that may have been applied is never retried.

import type { Admin, ClusterView } from "./admin.ts";
import type { CallExecutor } from "./calls/call_executor.ts";
import { PontoonError } from "./error.ts";
import type { CallOptions } from "./types.ts";
import { type CallResponse, classifyResponse, type RetryDecision } from "./calls/retry_policy.ts";

export class HttpAdmin implements Admin {
  readonly #caller: CallExecutor;

  constructor(caller: CallExecutor) {
    this.#caller = caller;
  }

  async view(options?: CallOptions): Promise<ClusterView> {
    const response = await this.#caller.call({
      method: "GET",
      route: "/cluster",
      target: "/cluster",
      partition: undefined,
      kind: "read",
      judge: classifyViewResponse,
    }, options);
    return response.document as ClusterView;
  }

  add(peer: string, options?: CallOptions): Promise<void> {
    return this.#change("/cluster/members", { action: "add", peer }, options);
  }

  remove(node: string, options?: CallOptions): Promise<void> {
    return this.#change("/cluster/members", { action: "remove", node }, options);
  }

  drain(node: string, options?: CallOptions): Promise<void> {
    return this.#change("/cluster/members", { action: "drain", node }, options);
  }

  activate(node: string, options?: CallOptions): Promise<void> {
    return this.#change("/cluster/members", { action: "activate", node }, options);
  }

  raiseLevel(options?: CallOptions): Promise<void> {
    return this.#change("/cluster/level", { action: "raise" }, options);
  }

  setCopies(
    copies: number,
    options?: CallOptions & { readonly force?: boolean },
  ): Promise<{ readonly missing: number; readonly survives: number }> {
    return this.setReplicationFactor(copies, options);
  }

  async setReplicationFactor(
    copies: number,
    options: CallOptions & { readonly force?: boolean } = {},
  ): Promise<{ readonly missing: number; readonly survives: number }> {
    const { force, ...rest } = options;
    // Always send `copies`, because older nodes reject the field `replicas`.
    const document = force === undefined ? { copies } : { copies, force };
    return JSON.parse((await this.#post("/cluster/replicas", document, rest)).text);
  }

  move(partition: number, from: string, to: string, options?: CallOptions): Promise<void> {
    return this.#change(`/cluster/partitions/${partition}/move`, { from, to }, options);
  }

  transfer(partition: number, to: string, options?: CallOptions): Promise<void> {
    return this.#change("/cluster/transfer", { partition, to }, options);
  }

  async abandon(partition: number, options?: CallOptions): Promise<number> {
    const target = `/cluster/partitions/${partition}/abandon`;
    const response = await this.#post(target, {}, options);
    return (response.document as { count: number }).count;
  }

  raiseRevisions(floor: number, options?: CallOptions): Promise<void> {
    return this.#change("/cluster/revisions", { floor }, options);
  }

  async #change(target: string, document: unknown, options?: CallOptions): Promise<void> {
    await this.#post(target, document, options);
  }

  #post(target: string, document: unknown, options?: CallOptions): Promise<CallResponse> {
    return this.#caller.call({
      method: "POST",
      route: target.replace(/\d+/, ":id"),
      target,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(document),
      partition: undefined,
      kind: "once",
    }, options);
  }
}

/**
 * Classifies a response to `GET /cluster`. A node that has just started has no map, so retry
 * elsewhere.
 */
function classifyViewResponse(response: CallResponse): RetryDecision {
  const verdict = classifyResponse(response, false);
  if (verdict.kind !== "decided") return verdict;
  const { members } = response.document as ClusterView;
  if (members.length > 0) return verdict;
  const error = new PontoonError("The node has no cluster map yet", {
    code: "no-map",
    outcome: "none",
    retryable: true,
  });
  return { kind: "retry", where: "other", waitMs: 0, error };
}
