// Tests the parsers of node addresses in the SDK and the CLI. Nothing here connects.

import { assertEquals } from "@std/assert";
import { toBaseUrl } from "../../../src/cli/endpoints.ts";
import { baseUrl, splitAddresses } from "../../../src/client/calls/addresses.ts";

Deno.test("a port alone is on loopback, and a scheme may have capitals", () => {
  for (
    const [typed, url] of [
      ["7001", "http://127.0.0.1:7001"],
      [":7001", "http://127.0.0.1:7001"],
      ["HTTP://127.0.0.1:7001", "http://127.0.0.1:7001"],
      ["Https://db.test/Store/", "https://db.test/Store"],
      ["10.0.0.1", "http://10.0.0.1"],
      ["n7001", "http://n7001"],
    ]
  ) {
    assertEquals([baseUrl(typed), toBaseUrl(typed)], [url, url], typed);
  }
});

Deno.test("a list of such addresses is split at its commas", () => {
  assertEquals(splitAddresses("7001, 7002"), ["7001", "7002"]);
  assertEquals(splitAddresses("HTTP://a/x,y,HTTP://b,c"), ["HTTP://a/x,y", "HTTP://b", "c"]);
});
