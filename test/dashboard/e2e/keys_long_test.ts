// Browser tests of the key browser on a real cluster: paging, value formats, live updates and
// conditional edits.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Page } from "playwright-core";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { connect } from "../../../src/client/mod.ts";
import { browserTest } from "../../support/browser.ts";
import { Keys, PrefixProxy, row } from "./key_host.ts";
import { waitUntilHealthy, withPage } from "./page_host.ts";

const cluster = browserTest.ignore ? undefined : TestCluster.start({ nodes: 3, partitions: 4 });
await cluster?.ready();
const [http, other] = cluster?.nodes.map((node) => node.http) ?? [];
// The second node changes keys while the first one serves the page.
const [here, there] = [new Keys(http), new Keys(other)];

Deno.test.afterAll(() => cluster?.[Symbol.asyncDispose]());

const JSON_TYPE = "application/json";
/** JSON with a number that exceeds double precision, so parsing it would change it. */
const BIG = '{"id":12345678901234567890,"tags":["a","b"]}';

async function openKeys(page: Page, prefix: string): Promise<void> {
  await waitUntilHealthy(page);
  // Type without waiting for the field, to exercise keystroke buffering.
  await page.keyboard.type(`/${prefix}`);
  await page.waitForSelector("#prefix:focus");
  assertEquals(await page.inputValue("#prefix"), prefix);
}

Deno.test({
  name: "the key browser filters, paginates, formats values and updates live",
  ...browserTest,
  async fn() {
    for (let i = 0; i < 60; i++) {
      await here.put(`page/${String(i).padStart(2, "0")}`, "x", "text/plain");
    }
    await here.put("form/json", BIG, JSON_TYPE);
    await here.put("form/text", "grüß <b>dich</b>", "text/plain; charset=utf-8");
    await here.put("form/bytes", new Uint8Array([0, 255, 65]), "application/octet-stream");
    // This value is stored and sent compressed, so its ETag has a different form.
    await here.put("form/long", "long ".repeat(5000), "text/plain; charset=utf-8");
    await here.put("form/..", "dots", "text/plain", "?ttl=9000");
    await withPage(`http://${http}/`, async (page) => {
      await openKeys(page, "page/");
      await row(page, "page/49").waitFor();
      assertEquals(await page.locator(".key-list li button").count(), 50);
      await page.click("text=Next →");
      await row(page, "page/59").waitFor();
      assertEquals(await page.locator(".key-list li button").count(), 10);
      await page.click("text=← Back");
      await row(page, "page/00").waitFor();
      await page.waitForSelector(".foot >> text=60 keys");
      await page.click("text=A→Z");
      await row(page, "page/59").waitFor();
      assertEquals(
        await page.locator(".key-list li button").first().innerText().then((text) =>
          text.split("\n")[0]
        ),
        "page/59",
      );

      // A new key on another page is announced, and the URL links to the selected key.
      await page.waitForSelector(".watch.on");
      await there.put("page/0", "first", "text/plain");
      await page.click(".beyond >> text=page/0");
      await page.waitForSelector(".value >> text=first");
      await page.waitForSelector(".foot >> text=61 keys");
      const address = page.url();
      assertStringIncludes(address, "#keys?prefix=page%2F&order=last&key=page%2F0");
      await page.goto("about:blank");
      await page.goto(address);
      await page.waitForSelector(".value >> text=first");
      await row(page, "page/59").waitFor();
      await page.click("text=Z→A");

      await page.fill("#prefix", "form/");
      await row(page, "form/json").click();
      await page.waitForSelector(".value.json");
      const json = await page.locator(".value.json").innerText();
      assertStringIncludes(json, '"id": 12345678901234567890,');
      await row(page, "form/text").click();
      await page.waitForSelector(".value.text");
      assertEquals(await page.locator(".value.text").innerText(), "grüß <b>dich</b>");
      await row(page, "form/long").click();
      await page.waitForSelector(".value.text >> text=long long");
      await row(page, "form/bytes").click();
      await page.waitForSelector(".value.hex");
      assertStringIncludes(await page.locator(".value.hex").innerText(), "00 ff 41");
      await row(page, "form/..").click();
      await page.waitForSelector("text=dots");
      assertStringIncludes(await page.locator(".viewer .facts").innerText(), "2\u00a0h");

      await page.waitForSelector(".watch.on");
      await there.put("form/new", "there", "text/plain");
      await row(page, "form/new").click();
      await page.waitForSelector(".value >> text=there");
      await there.put("form/new", "changed by somebody", "text/plain");
      await page.waitForSelector(".value >> text=changed by somebody");
      await there.delete("form/new");
      await page.waitForSelector("text=This key no longer exists");
      await row(page, "form/new").waitFor({ state: "detached" });
    });
  },
});

Deno.test({
  name: "an edit is conditional on the displayed revision",
  ...browserTest,
  async fn() {
    await here.put("doc", BIG, JSON_TYPE);
    await withPage(`http://${http}/`, async (page) => {
      await openKeys(page, "d");
      await row(page, "doc").click();
      await page.click("button >> text=Edit");
      const text = await page.inputValue("textarea");
      await page.fill("textarea", text.replace('"a"', '"mine"'));
      await page.click("text=Save on top of revision");
      await page.waitForSelector(".value >> text=mine");
      assertEquals(await here.read("doc"), BIG.replace('"a"', '"mine"'));

      await page.click("button >> text=Edit");
      await page.fill("textarea", '{"from":"me"}');
      const theirs = await here.put("doc", '{"from":"somebody else"}', JSON_TYPE);
      await page.waitForSelector(`text=Changed concurrently, now at revision ${theirs}`);
      await page.click("text=Save on top of revision");
      await page.waitForSelector(".conflict");
      assertStringIncludes(await page.locator(".conflict").innerText(), "Nothing was written");
      assertEquals(await here.read("doc"), '{"from":"somebody else"}');
      await page.click(`text=Overwrite revision ${theirs}`);
      await page.waitForSelector(`.value:has-text('"me"')`);
      assertEquals(await here.read("doc"), '{"from":"me"}');

      // Invalid JSON shows the node's error and preserves the draft.
      await page.click("button >> text=Edit");
      await page.fill("textarea", '{"from":');
      await page.click("text=Save on top of revision");
      await page.waitForSelector("text=The body is not JSON");
      // The error outlasts a refresh of the key.
      const later = await here.put("doc", "{}", JSON_TYPE);
      await page.waitForSelector(`text=Changed concurrently, now at revision ${later}`);
      assertStringIncludes(await page.locator(".viewer").innerText(), "The body is not JSON");
      assertEquals(await page.inputValue("textarea"), '{"from":');
      await page.click("text=Cancel");

      await page.click("text=Delete…");
      await page.click("button.danger");
      await page.waitForSelector("text=There are no keys.", { state: "detached" });
      await row(page, "doc").waitFor({ state: "detached" });
      const gone = await fetch(`http://${http}/key/doc`);
      assertEquals(gone.status, 404);
      await gone.text();

      await page.click("text=New key…");
      await page.fill("input[aria-label=Key]", "doc/new");
      await page.fill("textarea", "fresh");
      await page.fill("input[inputmode=decimal]", "5000");
      await page.click("button >> text=Create");
      await row(page, "doc/new").waitFor();
      assertEquals(await here.read("doc/new"), "fresh");
      assert(/h/.test(await page.locator(".key-list .ttl").innerText()));
    });
  },
});

Deno.test({
  name: "an edit keeps the key's lease, also after a conflict, unless the TTL is changed",
  ...browserTest,
  async fn() {
    await using kv = await connect(http);
    const lease = await kv.lease("{svc}", { ttlMs: 600_000 });
    const keys = ["{svc}kept", "{svc}detached"];
    for (const key of keys) await kv.set(key, { by: "owner" }, { lease });
    await withPage(`http://${http}/`, async (page) => {
      await openKeys(page, "{svc}");
      for (const key of keys) {
        await row(page, key).click();
        await page.waitForSelector(".value >> text=owner");
        await page.click("button >> text=Edit");
        await page.fill("textarea", '{"by":"editor"}');
        if (key === keys[1]) await page.fill("input[inputmode=decimal]", "");
        const { revision } = await kv.set(key, { by: "other" }, { lease });
        await page.click("text=Save on top of revision");
        await page.click(`text=Overwrite revision ${revision}`);
        await page.waitForSelector(".value >> text=editor");
      }
    });
    await lease.release();
    assertEquals((await kv.getMany(keys)).map(({ value }) => value), [null, { by: "editor" }]);
  },
});

Deno.test({
  name: "the key browser shows sizes and a collection's table, also behind a proxy",
  ...browserTest,
  async fn() {
    const scores = '[["<b>ann</b>",1.5],["bob",2]]';
    await here.put("table/scores", scores, "application/x-redis-zset+json");
    await here.put("table/compressed", "long ".repeat(5000), "text/plain");
    // A compressing proxy changes or removes entity tags.
    const weaken = (headers) => headers.set("etag", `W/${headers.get("etag")}`);
    const remove = (headers) => headers.delete("etag");
    const places = [
      ["", "/dashboard/", weaken],
      ["/store/v1", "/dashboard", weaken],
      ["/store/v1", "", remove],
      ["/dashboard", "/", weaken],
    ];
    for (const [prefix, path, changeTag] of places) {
      using proxy = new PrefixProxy(http, prefix);
      proxy.intercept = async (_, forward) => {
        const response = await forward();
        if (response.headers.has("etag")) changeTag(response.headers);
        return response;
      };
      const { url } = proxy;
      await withPage(`${url}${path}#keys?prefix=table/`, async (page) => {
        await row(page, "sorted set").locator(".size", { hasText: `${scores.length}` }).click();
        await row(page, "compressed").locator(".size", { hasText: "25.0" }).waitFor();
        await page.waitForSelector(".items");
        const cells = await page.locator(".items th, .items td").allInnerTexts();
        assertEquals(cells, ["Member", "Score", "<b>ann</b>", "1.5", "bob", "2"]);
        assertEquals(await page.getAttribute("text=API", "href"), `${url}/docs`);
      });
    }
  },
});

Deno.test({
  name: "a busy key stays on display, and is not downloaded for each write",
  ...browserTest,
  async fn() {
    const padding = "x".repeat(100_000);
    const write = (i) => there.put("busy/key", `version ${i}. ${padding}`, "text/plain");
    await write(0);
    await withPage(`http://${http}/#keys?prefix=busy/&key=busy/key`, async (page) => {
      await page.waitForSelector(".value >> text=version 0.");
      const devtools = await page.context().newCDPSession(page);
      await devtools.send("Network.enable");
      let receivedBytes = 0;
      devtools.on("Network.dataReceived", ({ dataLength }) => receivedBytes += dataLength);
      const startMs = performance.now();
      for (let i = 1; i <= 200; i++) {
        await write(i);
        // The viewer must notice its key's change even if another key's follows at once.
        await there.put("busy/other", "x", "text/plain");
      }
      await page.waitForSelector(".value >> text=version 200.");
      await page.waitForSelector(".foot >> text=2 keys");
      const seconds = (performance.now() - startMs) / 1000;
      assert(receivedBytes < 300_000 * (seconds + 1), `${receivedBytes} bytes in ${seconds} s`);
    });
  },
});

Deno.test({
  name: "the list and its count are right after more changes than a poll returns",
  ...browserTest,
  async fn() {
    await using kv = await connect(http);
    const name = (i) => `flood/${String(i).padStart(4, "0")}/${"x".repeat(400)}`;
    await withPage(`http://${http}/#keys?prefix=flood/`, async (page) => {
      await page.waitForSelector(".watch.on");
      const setHidden = (isHidden) =>
        page.evaluate(`
          Object.defineProperty(document, "hidden", { value: ${isHidden}, configurable: true });
          document.dispatchEvent(new Event("visibilitychange"));
        `);
      await setHidden(true);
      await Promise.all(Array.from({ length: 1200 }, (_, i) => kv.set(name(i), i)));
      await kv.delete(name(0));
      await setHidden(false);
      await page.waitForSelector(".foot >> text=1,199 keys");
      await row(page, "flood/0050").waitFor();
      assertEquals(await page.locator(".key-list li button").count(), 50);
    });
  },
});

Deno.test({
  name: "the open key is followed although it lacks the list's prefix",
  ...browserTest,
  async fn() {
    await withPage(`http://${http}/#keys?prefix=café/`, async (page) => {
      await page.click("text=New key…");
      await page.fill("input[aria-label=Key]", "elsewhere/1");
      await page.fill("textarea", "first");
      await page.click("button >> text=Create");
      await page.waitForSelector(".value >> text=first");
      await there.put("elsewhere/1", "second");
      await page.waitForSelector(".value >> text=second");
      await there.delete("elsewhere/1");
      await page.waitForSelector("text=This key no longer exists: it was deleted");
      assertEquals(await page.locator(".value").count(), 0);
      await there.put("elsewhere/1", "third");
      await page.waitForSelector(".value >> text=third");
    });
  },
});

Deno.test({
  name: "a double click on a slow line turns one page",
  ...browserTest,
  async fn() {
    await Promise.all(Array.from({ length: 110 }, (_, i) => here.put(`slow/${100 + i}`, "x")));
    using proxy = new PrefixProxy(http, "");
    await withPage(`${proxy.url}/#keys?prefix=slow/`, async (page) => {
      await row(page, "slow/100").waitFor();
      for (const [label, key, number] of [["Next", 150, 2], ["Next", 200, 3], ["Back", 150, 2]]) {
        const clicked = Promise.withResolvers();
        proxy.intercept = (_, forward) => clicked.promise.then(forward);
        await page.dblclick(`.foot >> text=${label}`);
        clicked.resolve();
        await row(page, `slow/${key}`).waitFor();
        assertStringIncludes(await page.innerText(".foot"), `page ${number}`);
      }
    });
  },
});

Deno.test({
  name: "keys that differ only in white space look different",
  ...browserTest,
  async fn() {
    const names = ["a b", "a  b", "a b ", "a\tb", "a\nb", "a\u00a0b"].map((name) => `gap/${name}`);
    for (const name of names) await here.put(name, "x");
    await withPage(`http://${http}/#keys?prefix=gap/`, async (page) => {
      await page.waitForSelector(".foot >> text=6 keys");
      assertEquals(await page.locator(".key-list li .key").allInnerTexts(), [
        '"gap/a\\tb"',
        '"gap/a\\nb"',
        "gap/a  b",
        "gap/a b",
        '"gap/a b "',
        '"gap/a\\u{a0}b"',
      ]);
    });
  },
});
