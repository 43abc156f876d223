// Tests that the HTML report loads in Chromium without errors and displays the verdict.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { type Browser, chromium, type Page } from "playwright-core";
import { check } from "../../check.ts";
import { appendKvWhole } from "../../models/append_kv.ts";
import { pageData } from "../../html/data.ts";
import { renderPage } from "../../html/page.ts";
import { casRegister, type Operation, set } from "../../mod.ts";
import { largeHistory } from "../large_history.ts";

const CHROMIUM = Deno.env.get("PONTOON_CHROMIUM") ?? "/usr/bin/chromium";
const required = Deno.env.get("PONTOON_TEST_REQUIRE") === "1";

function hasChromium(): boolean {
  try {
    return Deno.statSync(CHROMIUM).isFile;
  } catch {
    return false;
  }
}

/** Browser shared by all tests, because launching it takes as long as the tests themselves. */
let started: Promise<Browser> | undefined;

Deno.test.afterAll(async () => await (await started)?.close());

async function withPage(html: string, body: (page: Page) => Promise<void>): Promise<void> {
  if (!hasChromium()) {
    if (required) throw new Error("needs chromium (apt-get install chromium)");
    console.log("skipped: needs chromium (apt-get install chromium)");
    return;
  }
  started ??= chromium.launch({ executablePath: CHROMIUM, args: ["--no-sandbox"] });
  const page = await (await started).newPage({ viewport: { width: 1200, height: 900 } });
  try {
    const errors: string[] = [];
    page.on("pageerror", (error) => errors.push(error.message));
    await page.setContent(html);
    await body(page);
    assertEquals(errors, []);
  } finally {
    await page.close();
  }
}

const options = { sanitizeOps: false, sanitizeResources: false };

const STALE: Operation[] = [
  { process: 1, call: 0, return: 1, input: { f: "write", value: "<b>&" } },
  { process: 2, call: 2, input: { f: "write", value: 7 } },
  { process: 1, call: 3, return: 4, input: { f: "read" }, output: null },
];

Deno.test({
  name: "renderPage() shows the verdict, the counterexample and the state on hover",
  ...options,
  async fn() {
    const model = casRegister();
    const verdict = check(STALE, model);
    assertEquals(verdict.verdict, "illegal");
    await withPage(
      renderPage(STALE, model, verdict, { title: "stale </script> read" }),
      async (page) => {
        assertStringIncludes(await page.textContent("h1") ?? "", "Not linearizable");
        assertStringIncludes(await page.textContent("h1") ?? "", "stale </script> read");
        assertStringIncludes(await page.textContent(".why") ?? "", "cannot be linearized");
        assertStringIncludes(await page.textContent("table") ?? "", 'write("<b>&")');
        assert(await page.isChecked("#only"), "the timeline does not open on the counterexample");
        const evaluate = page.evaluate.bind(page) as (
          code: string,
        ) => Promise<{ x: number; y: number }>;
        const hover = async (id: number) => {
          const place = await evaluate(`pontoonPage.at(${id})`);
          await page.locator("#chart").hover({ position: place });
          return await page.textContent("#tip") ?? "";
        };
        assertStringIncludes(await hover(0), 'resulting state: "<b>&"');
        assertStringIncludes(await hover(1), "outcome unknown");
        assertStringIncludes(await hover(2), "cannot be linearized");
        await page.fill("#search", "read");
        assertEquals(await page.textContent("#hits"), "1 found");
        await page.emulateMedia({ media: "print" });
        assert(!(await page.isVisible("nav")), "controls are printed");
        assert(await page.isVisible("#chart"), "the chart is not printed");
        assert((await page.pdf()).length > 1000);
      },
    );
  },
});

Deno.test({
  name: "renderPage() paints 10,000 operations",
  ...options,
  async fn() {
    const { history, model, verdict } = largeHistory();
    assertEquals(verdict.verdict, "linearizable");
    await withPage(renderPage(history, model, verdict), async (page) => {
      await page.evaluate("pontoonPage.paint()");
      assertEquals(await page.evaluate("pontoonPage.visible()"), 10_000);
    });
  },
});

Deno.test("renderPage() abbreviates the states of a large set", () => {
  const history = Array.from({ length: 5_000 }, (_, i) => ({
    process: 0,
    call: 2 * i,
    return: 2 * i + 1,
    input: i === 4_999 ? { f: "read" } : { f: "add", value: i },
    output: i === 4_999 ? Array.from({ length: i }, (_, value) => value) : null,
  }));
  const page = renderPage(history, set(), check(history, set()), { title: "large" });
  assert(page.length < 5_000_000, `${page.length} characters`);
  assertStringIncludes(page, "and 4979 more}");
});

Deno.test("the page assigns operations to inferred partitions", () => {
  const history = ["a", "b"].map((key, i) => (
    { process: i, call: 2 * i, return: 2 * i + 1, input: { f: "get", key }, output: "" }
  ));
  const { operations } = pageData(history, appendKvWhole(), check(history, appendKvWhole()), "");
  assertEquals(operations.map(({ part }) => part).sort(), [0, 1]);
});

Deno.test("the page of a legal history opens on the key that is busy around a fault", () => {
  const history = Array.from({ length: 100 }, (_, i) => ({
    ...{ process: i, call: 2 * i, return: 2 * i + 1, calledMs: 100 * i, returnedMs: 100 * i + 1 },
    input: { f: "write", key: i < 70 ? 1 : 2, value: i },
  }));
  const faults = [{ kind: "kill", atMs: 8500, untilMs: 20_000 }];
  const page = pageData(history, casRegister(), check(history, casRegister()), "", { faults });
  assertEquals([page.parts[page.shown].key, page.focusMs], ["2", 8500]);
});
