// The account of the Lua interpreters in the node's memory ledger. It counts what each has grown by
// since its start, because WebAssembly memory never shrinks.

import { REDIS_LUA_KEPT_SIZE_BYTES } from "../../base/limits.ts";
import type { Claim, MemoryHolder, MemoryLedger } from "../../node/memory_ledger.ts";
import type { Engine } from "./engine.ts";

export class ScriptMemory implements MemoryHolder {
  /** The engines that are idle or run a script. */
  readonly engines = new Set<Engine>();
  #roomBytes = Infinity;

  constructor(ledger: MemoryLedger) {
    ledger.register("scripts", this);
  }

  measureBytes(): number {
    return this.engines.values().reduce((sum, { grownBytes }) => sum + grownBytes, 0);
  }

  /** Lists the idle interpreters, which are cheap to create again. */
  *listClaims(): Generator<Claim> {
    for (const engine of this.engines) {
      if (engine.sizeBytes === 0) continue;
      yield { sizeBytes: engine.grownBytes, reader: "stalled", revoke: () => engine.discardIdle() };
    }
  }

  setRoom(roomBytes: number): void {
    this.#roomBytes = roomBytes;
  }

  /** Returns whether a running script may take `sizeBytes` more, and makes room for them. */
  prepareGrowth(sizeBytes: number): boolean {
    const fits = () =>
      this.measureBytes() + sizeBytes <= Math.max(this.#roomBytes, REDIS_LUA_KEPT_SIZE_BYTES);
    if (!fits()) { for (const claim of this.listClaims()) claim.revoke(); }
    return fits();
  }
}
