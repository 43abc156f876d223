// Tests of a lock request whose abandoned attempt overlaps with its retry (seed 15001319).

import { assertEquals } from "@std/assert";
import { coordinationPrefix } from "../../../../src/base/lock_keys.ts";
import { LockService } from "../../../../src/http/coordination/lock_service.ts";
import { bareKey } from "../../../store/support.ts";
import { OPTIONS, withServices } from "../../drivers/service_calls.ts";

const PREFIX = coordinationPrefix("lock", "job");
const REQUEST = { value: null, ttlMs: 30_000, waitMs: 5000 };

/** Returns a node's locks, with a delay before each write that `isSlow` selects. */
function createLocks({ cluster, sleep }, api, isSlow = (_command) => false) {
  const clock = {
    monotonicMs: () => cluster.scheduler.nowMs,
    setTimer: (delayMs, callback) => cluster.scheduler.schedule(delayMs, callback),
    defer: (callback) => cluster.scheduler.schedule(0, callback),
  };
  async function write(command, ...rest) {
    if (isSlow(command)) await sleep(500);
    return await api.write(command, ...rest);
  }
  const service = new Proxy(api, {
    get: (_, name) => name === "write" ? write : api[name]?.bind?.(api) ?? api[name],
  });
  return new LockService(service, clock, undefined);
}

Deno.test("an abandoned attempt does not release the lock that its retry has acquired", () =>
  withServices({}, async (rig) => {
    const locks = createLocks(rig, rig.apis[0]);
    const slow = createLocks(rig, rig.apis[1], ({ then }) => then[0].kind === "drop");
    const first = await locks.acquire(PREFIX, REQUEST, undefined, OPTIONS);
    const connection = new AbortController();
    const options = { ...OPTIONS, client: { signal: connection.signal } };
    const abandoned = slow.acquire(PREFIX, REQUEST, bareKey("request"), options);
    await rig.sleep(100);
    connection.abort();
    await locks.release({ prefix: PREFIX, token: first.token, options: OPTIONS });
    const { token } = await locks.acquire(PREFIX, REQUEST, bareKey("request"), OPTIONS);
    await abandoned;
    assertEquals((await locks.holder(PREFIX, OPTIONS))?.record.createRevision, token ?? "a token");
  }));

for (const waitMs of [0, 5000]) {
  Deno.test(`a late attempt with a wait of ${waitMs} ms does not release the lock of its retry`, () =>
    withServices({}, async (rig) => {
      const locks = createLocks(rig, rig.apis[0]);
      const acquire = (options) =>
        locks.acquire(PREFIX, { ...REQUEST, waitMs }, bareKey("request"), options);
      const { token } = await acquire(OPTIONS);
      await acquire({ ...OPTIONS, client: { signal: AbortSignal.abort() } });
      const holder = await locks.holder(PREFIX, OPTIONS);
      assertEquals(holder?.record.createRevision, token ?? "a token");
    }));
}
