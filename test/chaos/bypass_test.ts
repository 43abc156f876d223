// Tests that a node which uses another's proxy is found in the socket table.

import { assertEquals } from "@std/assert";
import { findDirectConnection } from "../../chaos/check/bypass.ts";

Deno.test({
  name: "a node may connect to a peer only through the proxy of its own link",
  ignore: Deno.build.os !== "linux",
  async fn() {
    using proxy = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const { port } = proxy.addr;
    const child = new Deno.Command("bash", {
      args: ["-c", `exec 3<>/dev/tcp/127.0.0.1/${port}; read`],
      stdin: "piped",
    }).spawn();
    try {
      using _connection = await proxy.accept();
      const pids = new Map([["n1", []], ["n2", [child.pid]], ["n3", []]]);
      const find = (from) =>
        findDirectConnection(pids, [{ from, to: "n1", listen: `127.0.0.1:${port}` }]);
      assertEquals(
        [await find("n2"), await find("n3"), await find("client")],
        [
          undefined,
          "n2 connected to n1 through the proxy of n3",
          "n2 connected to n1 through the proxy of the clients",
        ],
      );
    } finally {
      await child.stdin.close();
      await child.status;
    }
  },
});
