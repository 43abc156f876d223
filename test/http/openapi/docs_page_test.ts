// Tests the HTML that is rendered from an OpenAPI document.

import { assertEquals } from "@std/assert";
import { docsPage } from "../../../src/http/openapi/docs_page.ts";
import { assertRows, repeat } from "../unit_fixtures.ts";

const info = { title: "T", version: "1" };
const REF = { $ref: "#/components/schemas/Record" };
const LINK = '<a href="#schema-Record">Record</a>';
const table = (...rows) =>
  `<div class="scroll"><table>${
    rows.map((cells) => `<tr>${cells.map((cell) => `<td>${cell}</td>`).join("")}</tr>`).join("")
  }</table></div>`;

function renderSchema(schema) {
  const page = docsPage({ info, components: { schemas: { S: schema } } });
  return /<h2>S<\/h2><p><\/p>(.*)<\/section>/.exec(page)[1];
}

function renderOperation(post) {
  return /<\/h2>(.*)<\/section>/.exec(docsPage({ info, paths: { "/a": { post } } }))[1];
}

Deno.test("a type is described by its reference, values, elements or bounds", () =>
  assertRows((schema) => renderSchema(schema).slice("<p>".length, -"</p>".length), [
    [REF, LINK],
    [{ const: "a" }, "<code>&quot;a&quot;</code>"],
    [{ enum: repeat(8, (i) => i) }, repeat(8, (i) => `<code>${i}</code>`).join(", ")],
    [{ enum: repeat(9, String) }, "one of 9 strings"],
    [{ items: REF }, `array of ${LINK}`],
    [{ items: { anyOf: [REF, {}] }, maxItems: 3 }, `array of ${LINK} or any, at most 3`],
    [{ additionalProperties: REF }, `object of ${LINK}`],
    [{ type: "object", additionalProperties: false }, "object"],
    [{ type: ["string", "null"] }, "string or null"],
    [{ type: "integer", minimum: 0, maximum: 9 }, "integer 0…9"],
    [{ type: "number", exclusiveMinimum: 1 }, "number 1…"],
    [{ type: "integer", maximum: 9 }, "integer …9"],
    [{ type: "integer", minimum: 0, maximum: Number.MAX_SAFE_INTEGER }, "integer 0…"],
  ]));

Deno.test("a schema lists its fields or its alternatives", () => {
  const properties = { a: { type: "string", description: "<&>" }, b: REF };
  const fields = table(
    ["<code>a</code>", "string", "&lt;&amp;&gt;"],
    ["<code>b</code> <small>optional</small>", LINK, ""],
  );
  return assertRows(renderSchema, [
    [{ properties, required: ["a"] }, fields],
    [{ oneOf: [REF, { properties, required: ["a"] }] }, `<p>${LINK}</p><p>one of:</p>${fields}`],
  ]);
});

Deno.test("an operation has sections only for the parts that it has", () =>
  assertRows(renderOperation, [
    [{ summary: "Do" }, `<p>Do.</p><h3>Responses</h3>${table()}`],
    [
      {
        summary: "Do",
        description: "Now.",
        parameters: [
          { name: "p", in: "query", description: "Own" },
          { name: "q", in: "header", schema: { type: "string", description: "Inherited" } },
        ],
        requestBody: { content: { "a/b": { schema: REF } } },
        responses: { 200: { description: "Done", content: { "c/d": { schema: { type: "x" } } } } },
      },
      "<p>Do. Now.</p><h3>Parameters</h3>" +
      table(
        ["<code>p</code> <small>query</small>", "", "Own"],
        ["<code>q</code> <small>header</small>", "string", "Inherited"],
      ) +
      `<h3>Body</h3><p><code>a/b</code> ${LINK}</p><h3>Responses</h3>` +
      table(["<code>200</code>", "Done<br><code>c/d</code> "]),
    ],
  ]));

Deno.test("the routes for keys come first, and the others keep their order", () => {
  const given = ["/z", "/txn", "/a", "/keys", "/key/{key}"];
  const page = docsPage({ info, paths: Object.fromEntries(given.map((p) => [p, { get: {} }])) });
  assertEquals(
    [...page.matchAll(/<section id="(.*?)"/g)].map(([, id]) => id),
    ["get-key-key", "get-keys", "get-txn", "get-z", "get-a"],
  );
});
