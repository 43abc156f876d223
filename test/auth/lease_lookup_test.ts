// Tests that the lookup of a lease ID, whose result can appear in an error message, respects a token's
// prefixes.

import { assertEquals } from "@std/assert";
import { Scope } from "../../src/auth/scope.ts";
import { scopedService } from "../../src/auth/scoped_service.ts";

Deno.test("a lease outside a token's prefixes looks like a missing one", async () => {
  const principal = { name: "app", roles: new Set(["write"]), prefixes: ["own/"] };
  let current = principal;
  const node = { findLease: (_, lease) => ({ ok: true, key: lease === 1 ? "own/a" : "other/a" }) };
  const service = scopedService(node, new Scope(principal, () => current, undefined));
  assertEquals(await service.findLease(1, 1, {}), { ok: true, key: "own/a" });
  assertEquals(await service.findLease(1, 2, {}), { ok: true });
  current = undefined;
  assertEquals((await service.findLease(1, 1, {})).code, "forbidden");
});
