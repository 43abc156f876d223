// The pages whose code blocks are all run. A new tutorial is included automatically.

const TUTORIALS = "docs/tutorials/";

export const TESTED_PAGES: readonly string[] = [
  "README.md",
  ...[...Deno.readDirSync(new URL(`../../${TUTORIALS}`, import.meta.url))]
    .map(({ name }) => TUTORIALS + name).filter((path) => path.endsWith(".md")).sort(),
];
