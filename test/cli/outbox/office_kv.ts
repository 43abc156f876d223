// Runs `kv` at the head office of a simulated shop.

import { runCommandLine } from "../../../src/cli/program.ts";

/** Runs `use` with a `kv` whose requests go through `send`. */
export async function withKv(shop, use, send = shop.fetchAtHome) {
  const outer = globalThis.fetch;
  globalThis.fetch = send;
  try {
    return await use(async (...args) => {
      const texts = { out: "", err: "" };
      const [out, err] = ["out", "err"].map((name) => ({
        isTerminal: false,
        columns: () => 100,
        write: (text) => void (texts[name] += text),
      }));
      const io = { out, err, env: () => undefined, onSignal: () => () => {} };
      const code = await runCommandLine(["-e", shop.home.urls, ...args], io);
      return { code, ...texts };
    });
  } finally {
    globalThis.fetch = outer;
  }
}
