// Tests which Deno versions Pontoon accepts.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { checkDenoVersion } from "../../src/base/deno_version.ts";

Deno.test("checkDenoVersion() accepts 2.7 and later, and otherwise names both versions", () => {
  for (const version of ["2.7.0", "2.9.6+1a2b3c4", "2.10.0", "3.0.0-rc.1"]) {
    assertEquals(checkDenoVersion(version), undefined);
  }
  for (const version of ["2.6.10", "2.0.0", "1.46.3"]) {
    const expected = `Deno 2.7 or later is required, but this is Deno ${version}.`;
    assertStringIncludes(checkDenoVersion(version), expected);
  }
});

Deno.test("TLS requires a version that checks a peer's certificate", () => {
  for (const version of ["2.7.14", "2.8.0"]) {
    assertEquals(checkDenoVersion(version, true), undefined);
  }
  assertStringIncludes(checkDenoVersion("2.7.13", true), "2.7.14 or later is required for TLS");
});
