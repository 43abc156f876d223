// Tests `kv endpoint health` against a scripted node.

import { assertEquals, assertMatch } from "@std/assert";
import { run } from "./terminal.ts";

/** Runs the command against a node whose readiness route returns `health`. */
async function healthOf(health: Record<string, unknown>, status = 200, ...options: string[]) {
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen: () => {} },
    async (request) => {
      // Outlast an overflowed timer, which would fire almost immediately.
      await new Promise((resolve) => setTimeout(resolve, 20));
      const { pathname } = new URL(request.url);
      if (pathname === "/health/ready") return Response.json(health, { status });
      return Response.json({ code: "not-found" }, { status: 404 });
    },
  );
  try {
    return await run(["endpoint", "health", "-e", `127.0.0.1:${server.addr.port}`, ...options]);
  } finally {
    await server.shutdown();
  }
}

Deno.test("endpoint health prints warnings, and fails if a node is full or not ready", async () => {
  const well = await healthOf({ ready: true, reason: "ok" });
  assertEquals(well.code, 0);
  assertMatch(well.out, / yes .* ok\n$/);
  const patient = await healthOf({ ready: true, reason: "ok" }, 200, "--timeout", "30d");
  assertEquals(patient.code, 0);
  const slow = { code: "disk-slow", detail: "the disk is slow" };
  const sluggish = await healthOf({ ready: true, reason: "ok", troubles: [slow] });
  assertEquals(sluggish.code, 0);
  assertMatch(sluggish.out, / yes .* the disk is slow\n$/);
  for (const code of ["disk-full", "memory-full"]) {
    const full = { code, detail: "no room is left" };
    const { code: exit, out } = await healthOf({ ready: true, reason: "ok", troubles: [full] });
    assertEquals(exit, 5);
    assertMatch(out, / no .* no room is left\n$/);
  }
  const loading = await healthOf({ ready: false, reason: "loading its data" }, 503);
  assertEquals(loading.code, 5);
  assertMatch(loading.out, / no .* loading its data\n$/);
});
