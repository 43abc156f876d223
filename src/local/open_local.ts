// Implements `openLocal()`: starts a node, waits until it is ready, and ties it to a client.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { connect } from "../client/mod.ts";
import { makePrivateDirectory } from "../platform/private_files.ts";
import { bypassProxy, type DirectFetch } from "./direct_fetch.ts";
import { LocalNode } from "./local_node.ts";
import type { LocalKv, LocalOptions, OpenLocal } from "./types.ts";

const PARTITIONS_DEFAULT = 8;
const PARTITIONS_MAX = 1024;
const START_TIMEOUT_MS_DEFAULT = 60_000;
/** Longest delay that a timer supports. */
const START_TIMEOUT_MS_MAX = 2 ** 31 - 1;
/** Number of starts that may fail because another process took one of the chosen ports. */
const START_ATTEMPTS_MAX = 3;

export const openLocal: OpenLocal = async (options = {}) => {
  const {
    dir: givenDir,
    partitions = PARTITIONS_DEFAULT,
    startTimeoutMs = START_TIMEOUT_MS_DEFAULT,
    ...connectOptions
  }: LocalOptions = typeof options === "string" || options instanceof URL
    ? { dir: options }
    : options;
  requireInteger("partitions", partitions, PARTITIONS_MAX);
  requireInteger("startTimeoutMs", startTimeoutMs, START_TIMEOUT_MS_MAX);
  for (let attempt = 1;; attempt++) {
    const isTemporary = givenDir === undefined;
    const dir = isTemporary ? mkdtempSync(join(tmpdir(), "pontoon-local-")) : createDir(givenDir);
    let node: LocalNode | undefined;
    let direct: DirectFetch | undefined;
    const release = async (): Promise<void> => {
      direct?.close();
      await node?.stop();
      if (isTemporary) rmSync(dir, { recursive: true, force: true });
    };
    try {
      node = new LocalNode({ dir, isTemporary, partitions });
      const url = await node.waitUntilReady(startTimeoutMs);
      direct = connectOptions.fetch === undefined ? bypassProxy() : undefined;
      const kv = await connect(url, { ...connectOptions, ...direct && { fetch: direct.fetch } });
      const closeClient = kv.close.bind(kv);
      let closing: Promise<void> | undefined;
      const close = () => closing ??= closeClient().finally(release);
      return Object.assign(kv, { url, dir, close }) satisfies LocalKv;
    } catch (cause) {
      await release();
      if (!node?.lostPort || attempt === START_ATTEMPTS_MAX) throw cause;
    }
  }
};

function requireInteger(name: string, value: number, max: number): void {
  if (Number.isInteger(value) && value >= 1 && value <= max) return;
  throw new RangeError(`${name} must be an integer from 1 to ${max}: got ${value}`);
}

/** Creates the data directory if it is missing, and returns its absolute path. */
function createDir(dir: string | URL): string {
  if (dir === "") throw new TypeError("dir must not be empty; omit it for a temporary directory");
  const path = typeof dir === "string" ? resolve(dir) : resolve(fileURLToPath(dir));
  makePrivateDirectory(path);
  return path;
}
