// Tests of the edge proxy's command line.

import { assert, assertEquals, assertThrows } from "@std/assert";
import { resolve } from "node:path";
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

Deno.test("an outbox has an absolute path, and a size within its bounds", () => {
  assertEquals(read("").config.outbox, undefined);
  for (const [size, sizeBytesMax] of [["1M", 1 << 20], ["1G", 1 << 30]]) {
    assertEquals(read(`--outbox d2 --outbox-max ${size}`).config.outbox, {
      directory: resolve("d2"),
      sizeBytesMax,
    });
  }
  const { sizeBytesMax } = read("--outbox o").config.outbox;
  assert(sizeBytesMax >= 1 << 20 && sizeBytesMax <= 128 << 20, `${sizeBytesMax}`);
  for (const size of ["1023K", "1025M", "0", "lots"]) {
    assertThrows(() => read(`--outbox o --outbox-max ${size}`), Error, `1M to 1G: got ${size}`);
  }
  assertThrows(() => read("--outbox-max 1M"), Error, "--outbox-max needs --outbox");
});

Deno.test("an outbox must lie outside the data directory, however its path is written", () => {
  for (const path of ["", "d", "./d/", "d/outbox", "o/../d/outbox", resolve("d/a/b")]) {
    assertThrows(() => read(`--outbox=${path}`), Error, "outside --data");
  }
});

Deno.test("an outbox needs a name, and local tokens if the cluster has tokens", () => {
  const unnamed = "--upstream a:1 --prefix p --data d --outbox o".split(" ");
  assertThrows(() => readEdgeFlags(unnamed), Error, "--outbox needs --name");
  const secured = "--outbox o --upstream-token-file t";
  assertThrows(() => read(`${secured} --anonymous-reads`), Error, "--outbox needs --token-file");
  assertEquals(read(`${secured} --token-file f`).config.outbox.directory, resolve("o"));
});
