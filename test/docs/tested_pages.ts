// The pages whose code blocks are all run. A new tutorial is included automatically.

const TUTORIALS = "docs/tutorials/";

export const TESTED_PAGES: readonly string[] = [
  "README.md",
  ...[...Deno.readDirSync(new URL(`../../${TUTORIALS}`, import.meta.url))]
    .map(({ name }) => TUTORIALS + name).filter((path) => path.endsWith(".md")).sort(),
];

const HTTP = "docs/reference/http/";

/** Reference pages whose commands run against one node. The last page changes the cluster. */
export const HTTP_PAGES: readonly string[] = [
  "docs/reference/http-api.md",
  "docs/reference/deno-kv.md",
  ...[...Deno.readDirSync(new URL(`../../${HTTP}`, import.meta.url))]
    .map(({ name }) => HTTP + name).filter((path) => path !== `${HTTP}cluster.md`).sort(),
  "docs/internals/private-api.md",
  `${HTTP}cluster.md`,
];

/** Pages whose `ts` blocks run with a connected client named `kv`. */
export const SDK_PAGES: readonly string[] = [
  "docs/reference/sdk-examples.md",
  "docs/reference/sdk.md",
  "docs/how-to/locks-and-queues.md",
  "docs/how-to/sdk-cache.md",
];
