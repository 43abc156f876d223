// `node:fs` with the functions that `macos.cjs` has replaced.

import fs from "node:fs";

export * from "node:fs";
export default fs;
export const { existsSync, openSync, statSync, readdirSync, readFileSync, readlinkSync } = fs;
