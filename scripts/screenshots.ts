// `deno task screenshots`: recreates the pictures in docs/images from a real cluster under load and
// real chaos runs. Needs `chromium` on the PATH, or its path in PONTOON_CHROMIUM.

import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { type Browser, chromium, type Page } from "playwright-core";
import { findProgram } from "./support/find_program.ts";
import { connect } from "../src/client/mod.ts";
import { Cluster } from "./cluster/cluster.ts";
import { parseOptions } from "./cluster/options.ts";
import { isReady } from "./cluster/status.ts";
import { ROOT } from "./support/bundle.ts";
import { freePorts } from "./support/ports.ts";
import { run } from "./support/run.ts";
import { sleep, until } from "./support/wait.ts";

const IMAGES_DIR = `${ROOT}docs/images`;
const VIEWPORT = { width: 1280, height: 1010 };
/** Size limit of one picture. Every version of it stays in the repository's history. */
const IMAGE_BYTES_MAX = 300_000;
const START_TIMEOUT_MS = 60_000;
/** Duration of the load before the dashboard is captured, so that its rates are steady. */
const LOAD_MS = 10_000;
const LOAD_CLIENTS = 8;
const LOAD_KEYS = 5000;
const LOAD_PAUSE_MS = 20;

function findChromium(): string {
  const path = Deno.env.get("PONTOON_CHROMIUM") ?? findProgram("chromium");
  if (path !== undefined) return path;
  throw new Error("Cannot find chromium: install it, or set PONTOON_CHROMIUM to its path");
}

async function openPage(browser: Browser, url: string): Promise<Page> {
  const page = await browser.newPage({ viewport: VIEWPORT, colorScheme: "light" });
  await page.goto(url);
  return page;
}

async function savePicture(page: Page, name: string, { fullPage = false } = {}): Promise<void> {
  const image = await page.screenshot({ animations: "disabled", fullPage });
  await page.close();
  if (image.length > IMAGE_BYTES_MAX) {
    throw new Error(`Cannot save ${name}: ${image.length} bytes exceed ${IMAGE_BYTES_MAX}`);
  }
  Deno.mkdirSync(IMAGES_DIR, { recursive: true });
  Deno.writeFileSync(`${IMAGES_DIR}/${name}`, image);
  console.log(`docs/images/${name}: ${Math.round(image.length / 1000)} KB`);
}

/** Writes and reads random keys until `signal` aborts. */
async function generateLoad(url: string, signal: AbortSignal): Promise<void> {
  await using kv = await connect(url);
  const randomKey = () => `user/${Math.floor(Math.random() * LOAD_KEYS)}`;
  await Promise.all(Array.from({ length: LOAD_CLIENTS }, async () => {
    while (!signal.aborted) {
      await kv.set(randomKey(), { name: "Ada", seenAt: Date.now() });
      await Promise.all([kv.get(randomKey()), kv.get(randomKey())]);
      await sleep(LOAD_PAUSE_MS);
    }
  }));
}

async function captureDashboard(browser: Browser, dir: string): Promise<void> {
  const defaults = parseOptions(["--data", dir, "--no-redis"])!;
  const addresses = freePorts(2 * defaults.nodes.length).map((port) => `127.0.0.1:${port}`);
  const nodes = defaults.nodes.map((node, index) => ({
    ...node,
    http: addresses[2 * index],
    peer: addresses[2 * index + 1],
  }));
  let failure: string | undefined;
  const cluster = new Cluster({ ...defaults, nodes }, (node) => failure ??= node.reason());
  try {
    await until("the cluster is ready", START_TIMEOUT_MS, async () => {
      if (failure !== undefined) throw new Error(`Cannot start the cluster: ${failure}`);
      return isReady(await cluster.status());
    });
    const url = `http://${nodes[0].http}/`;
    const page = await openPage(browser, url);
    const stop = new AbortController();
    await Promise.all([
      generateLoad(url, stop.signal),
      sleep(LOAD_MS).then(() => savePicture(page, "dashboard.png")).finally(() => stop.abort()),
    ]);
  } finally {
    await cluster.stop();
  }
}

/** Runs the first chaos command of a manual's page, and returns the URL of its last report. */
async function runChaos(source: string): Promise<string> {
  const flags = /^\$ deno task chaos (.+)$/m.exec(Deno.readTextFileSync(ROOT + source))![1].split(
    " ",
  );
  // A report shows its command, which an `--out` would change. The reports thus stay in reports/.
  const output = await run(Deno.execPath(), ["task", "--quiet", "chaos", ...flags], { cwd: ROOT });
  const path = output.trim().split("\n").at(-1)!.trim();
  return pathToFileURL(resolve(ROOT, path)).href;
}

const browser = await chromium.launch({ executablePath: findChromium() });
const dir = Deno.makeTempDirSync({ prefix: "pontoon-screenshots-" });
try {
  // The runs come first, because a report says whether the checkout has changes.
  const overview = await runChaos("README.md");
  const report = await runChaos("docs/tutorials/first-chaos-run.md");
  await savePicture(await openPage(browser, overview), "campaign.png", { fullPage: true });
  await savePicture(await openPage(browser, report), "chaos-report.png");
  await captureDashboard(browser, join(dir, "cluster"));
} finally {
  await browser.close();
  Deno.removeSync(dir, { recursive: true });
}
