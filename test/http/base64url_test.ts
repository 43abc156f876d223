// Tests that base64url has one spelling for each byte string.

import { decodeBase64Url, encodeBase64Url } from "../../src/base/base64url.ts";
import { assertRows } from "./unit_fixtures.ts";

const PAIRS = [["", ""], ["f", "Zg"], ["fo", "Zm8"], ["foo", "Zm9v"], ["\xfb\xff", "-_8"]];

Deno.test("base64url uses the URL alphabet and no padding", async () => {
  await assertRows(encodeBase64Url, PAIRS);
  await assertRows(decodeBase64Url, PAIRS.map((pair) => pair.toReversed()));
});

Deno.test("padding, other characters, impossible lengths and stray bits are malformed", () =>
  assertRows(
    decodeBase64Url,
    ["Zg==", "+/8", "Z*", "Z", "Zm9vZ", "Zh", "Zm9"].map((text) => [text, undefined]),
  ));
