// Test helper: a correct in-memory client with every method that a `--system` module can offer.

import type { Change, Client, Condition, Versioned } from "../../chaos/system_module.ts";

export function memoryClient(): Client {
  const records = new Map<string, Versioned>();
  const changes: Change[] = [];
  const locks = new Map<string, { token: number; untilMs: number }>();
  let revision = 0;
  const holds = (condition: Condition) => {
    const found = records.get(condition.key);
    if ("exists" in condition) return condition.exists === (found !== undefined);
    const [a, b] = "value" in condition
      ? [found?.value, condition.value]
      : [found?.revision ?? 0, condition.revision];
    return { "=": a === b, "!=": a !== b, "<": a! < b, ">": a! > b }[condition.op];
  };
  const transact: Client["transact"] = (conditions, then, otherwise) => {
    const succeeded = conditions.every(holds);
    revision++;
    const before = (succeeded ? then : otherwise).map((step) => {
      const found = records.get(step.key);
      if (step.op === "put") records.set(step.key, { value: step.value, revision });
      if (step.op === "put" || step.op === "delete" && records.delete(step.key)) {
        changes.push({ key: step.key, value: records.get(step.key)?.value, revision });
      }
      return found;
    });
    return Promise.resolve({ succeeded, revision, before });
  };
  const put = (key: string, value: string) => transact([], [{ op: "put", key, value }], []);
  return {
    get: (key) => Promise.resolve(records.get(key)),
    put,
    transact,
    increment: (key, by) => put(key, `${Number(records.get(key)?.value ?? 0) + by}`),
    async *watch(prefix, after, signal) {
      if (after === undefined) yield { revision: after = revision };
      for (let next = 0; !signal.aborted; await new Promise((wake) => setTimeout(wake, 20))) {
        for (; next < changes.length; next++) {
          const change = changes[next]!;
          if (change.revision > after && change.key!.startsWith(prefix)) yield change;
        }
      }
    },
    lock(name, ttlMs) {
      if ((locks.get(name)?.untilMs ?? 0) > performance.now()) return Promise.resolve(false);
      locks.set(name, { token: ++revision, untilMs: performance.now() + ttlMs });
      return Promise.resolve(revision);
    },
    unlock: (name, token) =>
      Promise.resolve(locks.get(name)?.token === token && locks.delete(name)),
  };
}
