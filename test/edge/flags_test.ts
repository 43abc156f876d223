// Tests of the edge proxy's command line.

import { assertEquals, assertThrows } from "@std/assert";
import { readEdgeFlags } from "../../src/startup/edge_flags.ts";

const read = (more: string) =>
  readEdgeFlags(
    `--upstream a:1,https://b/kv/ --prefix é/ --data d --name e ${more}`.trim().split(" "),
  );

Deno.test("addresses become URLs, and prefixes bytes", () => {
  const { upstreams, prefixes, memoryMaxBytes } = read("--prefix= --memory-max 2M").config;
  assertEquals(
    [upstreams, prefixes, memoryMaxBytes],
    [["http://a:1", "https://b/kv"], ["\xc3\xa9/", ""], 2 << 20],
  );
});

Deno.test("a proxy does not start if it would show protected keys to anyone by accident", () => {
  assertThrows(() => read("--upstream-token-file t"), Error, "--anonymous-reads");
  assertThrows(() => read("--upstream-token-file t --insecure"), Error, "--anonymous-reads");
  assertThrows(() => read("--token-file t --anonymous-reads"), Error, "mutually exclusive");
  assertThrows(() => read("--http 0.0.0.0:1"), Error, "--http 0.0.0.0:1 can be reached");
  assertThrows(
    () => read("--redis-stale 10.0.0.1:1"),
    Error,
    "--redis-stale 10.0.0.1:1 can be reached",
  );
  for (
    const flags of ["--token-file t", "--insecure", "--upstream-token-file t --anonymous-reads"]
  ) {
    assertEquals(read(`--http 0.0.0.0:1 ${flags}`).config.http, "0.0.0.0:1");
  }
});

Deno.test("a missing or malformed flag is named", () => {
  assertThrows(() => readEdgeFlags(["--prefix", "a", "--data", "d"]), Error, "--upstream");
  assertThrows(() => readEdgeFlags(["--upstream", "a:1", "--data", "d"]), Error, "--prefix");
  assertThrows(() => read("--memory-max lots"), Error, "--memory-max");
  assertThrows(() => read("--cert c"), Error, "--key");
});
