// Tests of feature detection and of the workload selection that depends on it.

import { assertEquals } from "@std/assert";
import { detectCapabilities } from "../../chaos/systems/api_probe.ts";
import type { System } from "../../chaos/types.ts";
import { rankWorkloads } from "../../chaos/workloads/mod.ts";

/** Returns the handler of an in-memory store that either enforces or ignores conditions. */
function store(hasConditions: boolean) {
  const keys = new Map<string, { readonly value: unknown; readonly revision: number }>();
  let last = 0;
  return async (request: Request): Promise<Response> => {
    const { pathname } = new URL(request.url);
    if (!pathname.startsWith("/key/")) return new Response(null, { status: 404 });
    const one = keys.get(pathname);
    if (request.method === "GET") return Response.json(one ?? {}, { status: one ? 200 : 404 });
    const match = request.headers.get("If-Match");
    const isOff = match !== null && match !== `"${one?.revision}"` ||
      request.headers.has("If-None-Match") && one !== undefined;
    if (hasConditions && isOff) return Response.json({}, { status: 412 });
    if (request.method === "DELETE") {
      return new Response(null, { status: keys.delete(pathname) ? 200 : 404 });
    }
    keys.set(pathname, { value: await request.json(), revision: ++last });
    return Response.json({ revision: last }, { status: one ? 200 : 201 });
  };
}

Deno.test("probing detects a program's features, which determine its workloads", async () => {
  for (
    const [hasConditions, offers, workloads] of [
      [false, ["kv"], ["register", "durability"]],
      [true, ["kv", "conditions"], ["register", "durability", "cas-register", "kv"]],
    ] as const
  ) {
    await using server = Deno.serve({ port: 0, onListen() {} }, store(hasConditions));
    const http = `127.0.0.1:${server.addr.port}`;
    const system = { nodes: [{ name: "n1", http }] } as unknown as System;
    const { offers: found } = await detectCapabilities(system, "1");
    assertEquals([found, rankWorkloads(found)], [[...offers], [...workloads]]);
  }
  assertEquals(rankWorkloads(["kv", "conditions", "txn"]).length, 8);
});

Deno.test("unknown requests that are dropped, fail or are taken for plain writes offer no feature", async () => {
  const dropped = () => new Response(new ReadableStream({ pull: (body) => body.error() }));
  for (
    const other of [dropped, () => new Response(null, { status: 500 }), () => Response.json({})]
  ) {
    const values = new Map();
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      async (request) => {
        // Like many small servers, this one takes the query for a part of the key.
        const { url, method } = request;
        if (method === "GET") {
          return Response.json({ value: values.get(url) }, { status: values.has(url) ? 200 : 404 });
        }
        if (method !== "PUT") return other();
        const status = values.has(url) ? 200 : 201;
        values.set(url, await request.json());
        return Response.json({}, { status });
      },
    );
    const system = { nodes: [{ name: "n1", http: `127.0.0.1:${server.addr.port}` }] };
    assertEquals(await detectCapabilities(system as unknown as System, "1"), {
      offers: ["kv"],
      undecided: [],
    });
  }
});

Deno.test("a feature that answers 503 is probed until it serves, or else stays undecided", async () => {
  const handler = store(true);
  for (const rejections of [10, Infinity]) {
    let left = rejections;
    await using server = Deno.serve(
      { hostname: "127.0.0.1", port: 0, onListen() {} },
      (request) =>
        request.headers.has("If-Match") && left-- > 0
          ? new Response(null, { status: 503 })
          : handler(request),
    );
    const system = { nodes: [{ name: "n1", http: `127.0.0.1:${server.addr.port}` }] };
    assertEquals(
      await detectCapabilities(system, String(rejections), ["conditions", "txn"]),
      rejections === Infinity
        ? { offers: ["kv"], undecided: ["conditions"] }
        : { offers: ["kv", "conditions"], undecided: [] },
    );
  }
});
