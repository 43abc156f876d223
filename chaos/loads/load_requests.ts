// HTTP requests of the background loads, which expect failures while faults are injected.

import { Buffer } from "node:buffer";
import type { SystemNode } from "../types.ts";

const TIMEOUT_MS = 2000;

export interface LoadResponse {
  readonly status: number;
  readonly body: Buffer;
}

/** Sends a request. Returns undefined if it fails or times out. */
export async function tryRequest(
  { http }: Pick<SystemNode, "http">,
  path: string,
  init: RequestInit = {},
): Promise<LoadResponse | undefined> {
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const response = await fetch(`http://${http}${path}`, { ...init, signal });
    return { status: response.status, body: Buffer.from(await response.arrayBuffer()) };
  } catch {
    return undefined;
  }
}

/** Writes a binary value. Returns whether the write was acknowledged. */
export async function tryPut(
  node: Pick<SystemNode, "http">,
  key: string,
  body: Uint8Array<ArrayBuffer>,
): Promise<boolean> {
  const headers = { "Content-Type": "application/octet-stream" };
  const response = await tryRequest(node, `/key/${key}`, { method: "PUT", body, headers });
  return response !== undefined && response.status < 300;
}
