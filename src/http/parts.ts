// What all routes of a node work with.

import type { NodeInfo, Scope } from "../auth/mod.ts";
import type { Answers } from "../node/answers.ts";
import type { NodeService } from "../node/service.ts";
import type { Clock, Digest, Log, Random } from "../platform/ports.ts";
import type { BodyReader } from "./request_body.ts";

export interface RouteParts {
  readonly service: NodeService;
  /** The rights that `service` enforces; undefined if the node asks for no tokens. */
  readonly scope?: Scope | undefined;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly log: Log;
  readonly random: Random;
  /** How long a request waits for its outcome if it names no time. */
  readonly requestTimeoutMs: number;
  readonly bodies: BodyReader;
  readonly answers: Answers;
}

/** The parts of an object that serves all principals, and so has no access to keys of its own. */
export type NodeWideParts = Omit<RouteParts, "service"> & { readonly service: NodeInfo };
