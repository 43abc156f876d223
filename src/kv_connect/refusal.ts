// What clients of Deno KV are told when a request is not done. They repeat what is answered with 5xx, blindly and for
// ever, and throw on anything else: so 503 stands for "not applied" alone, and an unknown outcome is 409.

import type { Failure } from "../node/service.ts";

/** A request that is answered with a text. Thrown; the routes make a response of it. */
export class Refusal extends Error {
  readonly status: number;

  constructor(status: 400 | 401 | 403 | 404 | 405 | 409 | 413 | 503, message: string) {
    super(message);
    this.name = "Refusal";
    this.status = status;
  }
}

/** Causes for which repeating is useless. */
const FINAL: ReadonlySet<string> = new Set(["feature-level", "conflict", "read-too-large"]);

export function refusalOf(failure: Failure): Refusal {
  if (failure.outcome === "unknown") {
    return new Refusal(
      409,
      `The outcome of this write is unknown: ${failure.detail}. Read before you repeat it`,
    );
  }
  if (failure.code === "forbidden") return new Refusal(403, failure.detail);
  return new Refusal(FINAL.has(failure.code) ? 400 : 503, `Not applied: ${failure.detail}`);
}
