// Checks that `connect` names the remedy for the messages of each runtime's `fetch`.

import { assert, assertRejects } from "@std/assert";
import { connect, PontoonError } from "../../../src/client/mod.ts";

const inNode = (message) => new TypeError("fetch failed", { cause: new Error(message) });

Deno.test("a failed connection names the remedy for a wrong setup, and only for that", async () => {
  for (
    const [error, ending] of [
      [inNode("unable to verify the first certificate"), "NODE_EXTRA_CA_CERTS or DENO_CERT"],
      [inNode("self-signed certificate in certificate chain"), "NODE_EXTRA_CA_CERTS or DENO_CERT"],
      [inNode("Response does not match the HTTP/1.1 protocol"), "try https://, and check the port"],
      [inNode("SSL routines:ssl3_get_record:wrong version number"), "try http://"],
      [new TypeError("Failed to fetch"), "--cors-origin names this page's origin"],
      [new TypeError("Load failed"), "--cors-origin names this page's origin"],
      [inNode("connect ECONNREFUSED"), "ECONNREFUSED"],
    ]
  ) {
    const options = { timeoutMs: 1, fetch: () => Promise.reject(error) };
    const { message } = await assertRejects(() => connect("http://a", options), PontoonError);
    assert(message.endsWith(ending), message);
  }
});

Deno.test("a node that is down hides no other node's untrusted certificate", async () => {
  const untrusted = inNode("unable to verify the first certificate");
  const refused = inNode("connect ECONNREFUSED");
  for (const down of ["a", "b", "c"]) {
    const fail = (url) => Promise.reject(new URL(url).hostname === down ? refused : untrusted);
    const urls = ["https://a", "https://b", "https://c"];
    await assertRejects(() => connect(urls, { timeoutMs: 1, fetch: fail }), Error, "private CA");
  }
});
