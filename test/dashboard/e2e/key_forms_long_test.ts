// Browser tests of the key browser's forms on a real node: what they write, and how they behave.

import { assert, assertEquals, assertNotMatch, assertStringIncludes } from "@std/assert";
import type { Page } from "playwright-core";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { until } from "../../../scripts/support/wait.ts";
import { browserTest } from "../../support/browser.ts";
import { Keys, PrefixProxy, row } from "./key_host.ts";
import { TIMEOUT_MS, withPage } from "./page_host.ts";

const cluster = browserTest.ignore ? undefined : TestCluster.start({ nodes: 1, partitions: 2 });
await cluster?.ready();
const http = cluster?.nodes[0].http;
const keys = new Keys(http);

Deno.test.afterAll(() => cluster?.[Symbol.asyncDispose]());

const test = (name, fn) => Deno.test({ name, ...browserTest, fn });
const linkTo = (key, base = `http://${http}`) => `${base}/#keys?prefix=${key}&key=${key}`;
const press = (page: Page, name: string) => page.getByRole("button", { name }).first().click();
const waitFor = (page: Page, code: string) => until(code, TIMEOUT_MS, () => page.evaluate(code));
const TTL = "input[inputmode=decimal]";

async function save(page: Page): Promise<void> {
  await press(page, "Save on top");
  await page.waitForSelector("textarea", { state: "detached" });
}

async function fillList(prefix: string): Promise<void> {
  await Promise.all(Array.from({ length: 50 }, (_, i) => keys.put(`${prefix}${100 + i}`, "x")));
}

test("typing after Edit goes into the editor, and no shortcut fires while it is open", async () => {
  await keys.put("typed", "old");
  await withPage(linkTo("typed"), async (page) => {
    await press(page, "Edit");
    await page.keyboard.type(" price 1/2?");
    assertEquals(await page.inputValue("textarea"), "old price 1/2?");
    await page.focus("button:text('Cancel')");
    await page.keyboard.type("1?/");
    await page.keyboard.press("Control+Enter");
    await page.waitForSelector(".value >> text=old price 1/2?");
    assertEquals([page.url(), await page.locator("dialog").count()], [linkTo("typed"), 0]);
  });
});

test("a save changes only the bytes that the user changed", async () => {
  const cases = [
    ["text/plain", "a\r\nb\r\nc", ["d"], "a\r\nb\r\ncd"],
    ["text/plain", "a\r\nb", ["Enter", "c"], "a\r\nb\r\nc"],
    ["text/csv", "\ufeffa\rb\n\0c\r\n", ["d", "ArrowUp", "ArrowUp", "e"], "\ufeffa\rbe\n\0c\r\nd"],
    [
      "application/json",
      '{"a":1.0,"b":[2]}',
      ["ArrowLeft", "ArrowLeft", "5"],
      '{"a":1.0,"b":[25]}',
    ],
  ];
  await withPage(linkTo("bytes"), async (page) => {
    for (const [type, before, keystrokes, after] of cases) {
      const revision = await keys.put("bytes", before, type);
      await page.waitForSelector(`.facts dd:text-is("${revision}")`);
      await press(page, "Edit");
      await page.focus("textarea");
      await page.keyboard.press("Control+End");
      for (const key of keystrokes) await page.keyboard.press(key);
      await save(page);
      const { contentType } = await keys.record("bytes");
      assertEquals([await keys.read("bytes"), contentType], [after, type]);
    }
  });
});

test("a change of the TTL leaves the value alone, and no change writes nothing", async () => {
  const revision = await keys.put("ttl", '{"a":[1,2]}', "application/json");
  await withPage(linkTo("ttl"), async (page) => {
    await press(page, "Edit");
    await save(page);
    assertEquals((await keys.record("ttl")).revision, revision);
    await press(page, "Edit");
    await page.fill(TTL, "soon");
    await page.keyboard.press("Enter");
    await page.waitForSelector("text=The TTL must be a number of seconds");
    await page.fill(TTL, "1h30m");
    // Another client's value also survives if the user insists on the TTL.
    await keys.put("ttl", '{"b":[3]}', "application/json");
    await page.keyboard.press("Enter");
    await press(page, "Overwrite revision");
    await page.waitForSelector(".facts >> text=1 h");
    assertEquals(await keys.read("ttl"), '{"b":[3]}');
    await press(page, "Edit");
    await page.fill(TTL, "");
    await save(page);
    assertEquals(
      [await keys.read("ttl"), (await keys.record("ttl")).ttlMs],
      ['{"b":[3]}', undefined],
    );
  });
});

test("a deletion applies to the revision that the user saw", async () => {
  const seen = await keys.put("doomed", "seen");
  await withPage(linkTo("doomed"), async (page) => {
    await press(page, "Delete…");
    await keys.put("doomed", "unseen");
    await page.waitForSelector(".value >> text=unseen");
    assertStringIncludes(await page.innerText(".viewer"), `Delete it at revision ${seen}?`);
    await page.click("button.danger");
    await page.waitForSelector(".conflict >> text=Another client changed the key");
    assertEquals(await keys.read("doomed"), "unseen");
    await press(page, "Show current value");
    await press(page, "Delete…");
    await keys.delete("doomed");
    await page.click("button.danger");
    await page.waitForSelector(".conflict >> text=The key was deleted");
  });
});

test("behind a path prefix, a write whose response was lost is recognized", async () => {
  using proxy = new PrefixProxy(http, "/store/v1");
  await withPage(`${proxy.url}/#keys`, async (page) => {
    const submitAndLose = async (label, options?) => {
      proxy.loseNextResponse(options);
      await page.click(`button:text("${label}")`);
      await page.waitForSelector(".viewer .failure");
      assertStringIncludes(await page.innerText(".viewer"), "may have been applied");
    };
    await press(page, "New key…");
    await page.fill("input[aria-label=Key]", "lost");
    await page.fill("textarea", "one");
    await submitAndLose("Create");
    const created = await keys.record("lost");
    await press(page, "Create");
    await page.waitForSelector(".value >> text=one");
    assertEquals(await keys.record("lost"), created);

    // The user goes on typing, whether or not the first write has arrived.
    for (const [ttl, isApplied] of [["", true], ["", false], ["9000", true], [undefined, true]]) {
      await press(page, "Edit");
      await page.keyboard.type("a");
      if (ttl !== undefined) await page.fill(TTL, ttl);
      await submitAndLose("Save on top", { isApplied });
      await page.locator("textarea").pressSequentially("b");
      await save(page);
    }
    const { value, ttlMs } = await keys.record("lost");
    assertEquals([value, ttlMs > 0], ["oneabababab", true]);

    await press(page, "Edit");
    await page.keyboard.type("c");
    await submitAndLose("Save on top", { isApplied: false });
    await keys.put("lost", "theirs");
    await press(page, "Save on top");
    assertNotMatch(await page.innerText(".conflict"), /Nothing was written/);
    await press(page, "Show current value");

    await page.waitForSelector(".value >> text=theirs");
    await press(page, "Delete…");
    await submitAndLose("Delete");
    await keys.put("lost", "again");
    await page.click("button.danger");
    await page.waitForSelector("text=Choose a key");
    assertEquals(await keys.read("lost"), "again");
  });
});

test("Cancel closes the form for a new key, and a key that exists can be shown", async () => {
  await keys.put("taken", "theirs");
  await withPage(`http://${http}/#keys?prefix=none`, async (page) => {
    await press(page, "New key…");
    await page.fill("input[aria-label=Key]", "taken");
    await press(page, "Cancel");
    await page.waitForSelector("text=Choose a key");
    await press(page, "New key…");
    await page.fill("input[aria-label=Key]", "taken");
    await press(page, "Create");
    await page.waitForSelector("text=The key already exists");
    await press(page, "Show current value");
    await page.waitForSelector(".value >> text=theirs");
  });
});

test("an unsaved edit is discarded only after a question", async () => {
  await Promise.all(["draft/a", "draft/b"].map((key) => keys.put(key, `value of ${key}`)));
  await withPage(`http://${http}/#keys?prefix=draft/&key=draft/a`, async (page) => {
    await press(page, "Edit");
    await page.fill("textarea", "mine");
    const address = page.url();
    const ways = [
      () => row(page, "draft/b").click(),
      () => press(page, "New key…"),
      () => page.click("nav >> text=Cluster"),
      () => page.press("textarea", "Escape"),
      () => page.evaluate("setTimeout(() => location.reload())"),
    ];
    for (const leave of ways) {
      await Promise.all([page.waitForEvent("dialog").then((one) => one.dismiss()), leave()]);
      await waitFor(page, `location.href === ${JSON.stringify(address)}`);
      assertEquals(await page.inputValue("textarea"), "mine");
    }
    page.once("dialog", (dialog) => dialog.accept());
    await row(page, "draft/b").click();
    // A form without an edit asks nothing. Playwright would dismiss the question.
    await press(page, "Edit");
    await row(page, "draft/a").click();
    await page.waitForSelector(".value >> text=value of draft/a");
  });
});

test("on a phone, an opened key and the form for a new key come into view", async () => {
  await fillList("phone/");
  const isInView = (selector) => `(({ top, bottom }) => top >= 0 && bottom <= innerHeight)(
      document.querySelector("${selector}")?.getBoundingClientRect() ?? {})`;
  await withPage(`http://${http}/#keys?prefix=phone/`, async (page) => {
    await row(page, "phone/100").click();
    await waitFor(page, isInView(".value"));
    await press(page, "New key…");
    await waitFor(page, `${isInView("input.key")} && ${isInView("textarea")}`);
  }, { width: 390, height: 720 });
});

test("a key is created, edited and deleted with the keyboard alone", async () => {
  await fillList("board/");
  await withPage(`http://${http}/#keys?prefix=board/`, async (page) => {
    const { keyboard } = page;
    const activate = async (label) => {
      assert(await page.evaluate("document.activeElement !== document.body"), "focus was lost");
      await page.waitForSelector(`button:text("${label}")`);
      for (let tabs = 0; await page.innerText(":focus") !== label; tabs++) {
        assert(tabs < 5, `${label} is far away`);
        await keyboard.press("Tab");
      }
      await keyboard.press("Enter");
    };
    await row(page, "board/149").waitFor();
    await page.focus("button:text('New key…')");
    await keyboard.press("Enter");
    await keyboard.type("board/new");
    assertEquals(await page.inputValue("input[aria-label=Key]"), "board/new");
    await keyboard.press("Tab");
    await keyboard.type("one");
    await keyboard.press("Shift+Tab");
    await keyboard.press("Enter");
    await page.waitForSelector(".value >> text=one");
    await activate("Edit");
    await keyboard.type(" two");
    await keyboard.press("Control+Enter");
    await page.waitForSelector(".value >> text=one two");
    await activate("Delete…");
    await keyboard.press("Enter");
    await page.waitForSelector(".key-view:focus >> text=Choose a key");
    assertEquals(await keys.read("board/new"), undefined);
  });
});

test("a key that expires during an edit is called expired, and can be recreated", async () => {
  await keys.put("brief", "old");
  await withPage(linkTo("brief"), async (page) => {
    await press(page, "Edit");
    await page.fill("textarea", "mine");
    await keys.put("brief", "old", "text/plain", "?ttl=0.2");
    await page.waitForSelector("text=This key no longer exists");
    await press(page, "Save on top");
    await page.waitForSelector(".conflict >> text=The key has expired");
    await press(page, "Recreate with my value");
    await page.waitForSelector(".value >> text=mine");
  });
});
