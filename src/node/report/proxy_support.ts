// Finds out whether all members know the headers of an edge proxy (`http/cluster_fence.ts`). They
// need no feature level, because a member that does not know them runs no such request.

import { decodeJsonResponse, encodeReportRequest, tryDecode } from "../peer/peer_codec.ts";
import type { NodeDeps } from "../routing/node_deps.ts";

/** Start count of a report request that asks for the support. An older version sends its report. */
export const ASK_PROXY_SUPPORT = -3;
const RESPONSE_TIMEOUT_MS = 1_000;
/** Age of the last result at which the members are asked again. */
const REFRESH_MS = 1_000;

export class ProxySupport {
  readonly #deps: NodeDeps;
  #result: Promise<boolean> | undefined;
  #askedMs = -Infinity;

  constructor(deps: NodeDeps) {
    this.#deps = deps;
  }

  /**
   * Returns false if a member that responds lacks the support. Only the first call waits for the
   * members, so that a node's failure does not delay the proxies that move to this one.
   */
  isComplete(): Promise<boolean> {
    const nowMs = this.#deps.clock.monotonicMs();
    if (nowMs - this.#askedMs >= REFRESH_MS) {
      this.#askedMs = nowMs;
      const asked = this.#ask();
      this.#result ??= asked;
      void asked.then(() => this.#result = asked);
    }
    return this.#result!;
  }

  async #ask(): Promise<boolean> {
    const { nodeId: own, topology, transport } = this.#deps;
    const others = topology.map.members
      .filter(({ nodeId }) => nodeId !== own && transport.isUsable(nodeId));
    const verdicts = await Promise.all(others.map(async ({ nodeId }) => {
      const body = encodeReportRequest(ASK_PROXY_SUPPORT, 0);
      const result = await transport.request(nodeId, body, RESPONSE_TIMEOUT_MS);
      return result.kind !== "responded" ||
        tryDecode(decodeJsonResponse<{ supportsProxies?: true }>, result.body)?.supportsProxies;
    }));
    return verdicts.every(Boolean);
  }
}
