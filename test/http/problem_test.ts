// Tests the conversion of failures and errors to problem responses.

import { assertEquals } from "@std/assert";
import {
  errorResponse,
  failureExtras,
  failureResponse,
  problem,
  RequestError,
  withoutBody,
} from "../../src/http/problem.ts";
import { assertRows, createFailure, createLog, summarize } from "./unit_fixtures.ts";

Deno.test("only a wait adds Retry-After, and only a body timeout closes the connection", () =>
  assertRows((code, extras) => {
    const { headers } = problem(code, "why", extras);
    return [headers.get("retry-after"), headers.get("connection")];
  }, [
    ["not-found", {}, [null, null]],
    ["overloaded", {}, ["1", null]],
    ["overloaded", { retryAfterSeconds: 9 }, ["9", null]],
    ["body-timeout", {}, [null, "close"]],
  ]));

Deno.test("a failure reports its leader and epoch, and whether a damaged value is lost", () =>
  assertRows((code, more) => failureExtras(createFailure(code, "none", more)).members, [
    ["not-leader", {}, {}],
    ["not-leader", { leaderHttp: "h:1", epoch: 0 }, { leader: "http://h:1", epoch: 0 }],
    ["not-leader", { leaderHttp: "https://h:1" }, { leader: "https://h:1" }],
    ["value-damaged", {}, {}],
    ["value-damaged", { keys: ["k"] }, { retryable: false }],
    ["busy", { keys: ["k"] }, {}],
  ]));

Deno.test("only a request that asks for it is redirected, and only to a known leader", () =>
  assertRows((code, leaderHttp, redirect) => {
    const response = failureResponse(createFailure(code, "none", { leaderHttp }), "/a?b", redirect);
    return [response.status, response.headers.get("location")];
  }, [
    ["not-leader", "h:1", true, [307, "http://h:1/a?b"]],
    ["not-leader", "h:1", false, [421, null]],
    ["not-leader", undefined, true, [421, null]],
    ["overloaded", "h:1", true, [503, null]],
  ]));

Deno.test("a request error keeps its headers and is not logged", async () => {
  const log = createLog();
  const error = new RequestError("key-too-long", "why", { allow: "GET" });
  const { status, headers, body } = await summarize(errorResponse(error, "PUT", log));
  assertEquals([status, error.status, headers.allow, body.detail], [414, 414, "GET", "why"]);
  assertEquals(log.lines, []);
});

Deno.test("a fault is logged with its stack, and leaves the outcome of a write unknown", () => {
  const error = new Error("fault");
  const line = (method, text) => ({
    level: "error",
    event: "http.request_failed",
    method,
    error: text,
  });
  return assertRows(async (cause, method) => {
    const log = createLog();
    const { body } = await summarize(errorResponse(cause, method, log));
    return [body.outcome, ...log.lines];
  }, [
    [error, "GET", ["none", line("GET", error.stack)]],
    ["text", "HEAD", ["none", line("HEAD", "text")]],
    ["text", "POST", ["unknown", line("POST", "text")]],
  ]);
});

Deno.test("a HEAD response has a length only if the GET response has a body", () =>
  assertRows(async (body, status) => {
    const response = await withoutBody(new Response(body, { status }));
    return [response.status, response.body, response.headers.get("content-length")];
  }, [["é", 404, [404, null, "2"]], [null, 304, [304, null, null]]]));
