// Tests that a request changes nothing if its token is revoked between admission and the arrival of
// its body.

import { assert, assertEquals } from "@std/assert";
import { REVOCATION_POLL_MS } from "../../src/auth/mod.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { ROUTES } from "../../src/http/routes.ts";
import { PARTITION } from "../http/fake_node.ts";
import { GuardedNode, RW } from "./harness.ts";

/** Starts a POST whose body the test writes. */
function openRequest(node: GuardedNode, target: string) {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  return {
    response: node.fetch("app", "POST", target, readable),
    send: (document: unknown) =>
      void writer.write(utf8Bytes(`${JSON.stringify(document)}\n`)).catch(() => {}),
    close: () => void writer.close().catch(() => {}),
  };
}

const RELEASES: Record<string, (token: number) => unknown> = {
  "/lock/release": (token) => ({ name: "l", token }),
  "/lock/wait": (token) => ({ name: "l", token, leave: true }),
  "/txn": (lease) => ({ then: [{ op: "drop", key: "{lock/l}/", lease }] }),
};

for (const [target, documentFor] of Object.entries(RELEASES)) {
  Deno.test(`a revoked token cannot release a later holder's lock through ${target}`, async () => {
    await using node = await GuardedNode.open({ app: { roles: RW } });
    const request = openRequest(node, target);
    node.setTokens({});
    const held = await (await node.fetch("owner", "POST", "/lock", { name: "l", ttl: 600 })).json();
    const before = await node.dump();
    request.send(documentFor(held.token));
    request.close();
    const { status } = await request.response;
    assertEquals(await node.dump(), before);
    assertEquals(status, 403);
  });
}

for (const tokens of [{}, { app: { roles: ["read"] } }, { app: { roles: RW, prefixes: ["b/"] } }]) {
  Deno.test(`an open /calls request ends when the tokens become ${JSON.stringify(tokens)}`, async () => {
    await using node = await GuardedNode.open({ app: { roles: RW } });
    await node.fetch("owner", "PUT", "/key/k", "SECRET");
    const request = openRequest(node, "/calls");
    const reader = (await request.response).body!.pipeThrough(new TextDecoderStream()).getReader();
    const readUntil = async (text: string) => {
      for (let seen = ""; !seen.includes(text);) {
        const { done, value } = await reader.read();
        assert(!done, `the response ended before ${text}: ${seen}`);
        seen += value;
      }
    };
    request.send({ line: 1, calls: [["GET", "/key/k", 1000]] });
    await readUntil("SECRET");
    const before = await node.dump();
    node.setTokens(tokens);
    // Calls are denied immediately, before the revocation poll closes the request.
    request.send({ line: 2, calls: [["DELETE", "/key/k", 1000]] });
    await readUntil("app" in tokens ? "forbidden" : "unauthorized");
    assertEquals(await node.dump(), before);
    node.clock.advanceSync(REVOCATION_POLL_MS);
    assertEquals((await reader.read()).done, true);
  });
}

const ADMIN_DOCUMENTS: Record<string, unknown> = {
  "/cluster/members": { action: "drain", node: "n2" },
  "/cluster/level": { action: "raise" },
  "/cluster/leaders": { placement: "auto" },
  "/cluster/caches": { prefix: "a/", policy: "allkeys-lru" },
  "/cluster/replicas": { copies: 5 },
  "/cluster/transfer": { partition: PARTITION, to: "n2" },
  "/cluster/partitions/{partition}/move": { from: "n1", to: "n2" },
  "/cluster/partitions/{partition}/transfer": { to: "n2" },
  "/cluster/partitions/{partition}/zone": { preferredZone: "a" },
  "/cluster/partitions/{partition}/abandon": {},
  "/cluster/hot": {},
  "/cluster/edges/forget": { name: "shop" },
  "/cluster/edits": {},
};
const QUERIES: Record<string, string> = { "/cluster/edits": "?key64=YQ&type=a%2Fb&since=1" };

Deno.test("a token that lost the admin role cannot finish a request that changes the cluster", async () => {
  const statuses: Record<string, number> = {};
  for (
    const { path } of ROUTES.filter(({ method, role }) => role === "admin" && method !== "GET")
  ) {
    await using node = await GuardedNode.open({ app: { roles: [...RW, "admin"] } });
    const target = path.replace("{partition}", `${PARTITION}`) + (QUERIES[path] ?? "");
    const request = openRequest(node, target);
    node.setTokens({ app: { roles: RW } });
    request.send(ADMIN_DOCUMENTS[path]);
    request.close();
    statuses[path] = (await request.response).status;
  }
  assertEquals(
    statuses,
    Object.fromEntries(Object.keys(ADMIN_DOCUMENTS).map((path) => [path, 403])),
  );
});
