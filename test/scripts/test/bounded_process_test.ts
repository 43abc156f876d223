// Tests of the time limit, output limit and process cleanup of the test runner's child processes.

import { assert, assertEquals } from "@std/assert";
import { getPriority } from "node:os";
import process from "node:process";
import { runBounded } from "../../../scripts/test/bounded_process.ts";

const cwd = new URL(".", import.meta.url);

function sh(script: string, timeoutMs = 30_000) {
  return runBounded("sh", { args: ["-c", script], cwd, timeoutMs });
}

function isAlive(pid: number): boolean {
  try {
    if (Deno.build.os !== "linux") return process.kill(pid, 0);
    // A killed child that has not been awaited is a zombie, which counts as dead here.
    return !/^State:\s+Z/m.test(Deno.readTextFileSync(`/proc/${pid}/status`));
  } catch {
    return false;
  }
}

/** Waits until the process has exited. Signal delivery is asynchronous. */
async function death(pid: number): Promise<void> {
  assert(pid > 1);
  while (isAlive(pid)) await new Promise((resolve) => setTimeout(resolve, 2));
}

Deno.test("runBounded() returns the exit code and both outputs", async () => {
  const ended = await sh("echo out; echo err >&2; exit 3");
  assertEquals([ended.code, ended.timedOut], [3, false]);
  assert(ended.output.includes("out\n") && ended.output.includes("err\n"), ended.output);
});

Deno.test("runBounded() kills a command and its children on a timeout", async () => {
  const ended = await sh("sleep 600 & echo $!; wait", 200);
  assertEquals([ended.code, ended.timedOut], [-1, true]);
  await death(Number(ended.output));
});

Deno.test("runBounded() kills leftover children and does not wait for their pipes", async () => {
  const ended = await sh("sleep 600 & echo $!");
  assertEquals([ended.code, ended.timedOut], [0, false]);
  await death(Number(ended.output));
});

Deno.test("runBounded() keeps the beginning and the end of an endless output", async () => {
  const ended = await sh("echo first; yes 0123456789abcdef | head -c 8000000; echo last");
  assert(ended.output.startsWith("first\n") && ended.output.endsWith("last\n"));
  assert(ended.output.includes("… cut …"));
  assert(ended.output.length < 4_000_000);
});

/** No priority is lower. `nice deno task test` reaches it. */
const NICENESS_MAX = 19;

Deno.test("runBounded() lowers the priority of a process that yields", {
  ignore: getPriority() >= NICENESS_MAX,
}, async () => {
  const run = async (script: string, yields: boolean) =>
    (await runBounded("sh", { args: ["-c", script], cwd, timeoutMs: 30_000, yields })).output;
  // Only GNU's `nice` prints the niceness when it has no arguments.
  const query = Deno.build.os === "linux" ? "nice" : "ps -o nice= -p $$";
  const niceness = async (yields: boolean) => Number(await run(query, yields));
  assert(await niceness(true) > await niceness(false));
  // With autogrouping, Linux ignores niceness between sessions.
  const session = async (yields: boolean) =>
    Number(/nice (.+)/.exec(await run("cat /proc/self/autogroup", yields))?.[1]);
  if (await session(false) < NICENESS_MAX) assert(await session(true) > await session(false));
});
