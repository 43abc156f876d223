// `deno task release:checker`: releases the checker's npm package as a git branch and a tarball.

import { buildChecker, CHECKER_VERSION } from "./build_checker.ts";
import { type Release, runReleaseTask } from "./support/release.ts";

export const CHECKER_RELEASE: Release = {
  name: "knossos-ts",
  version: CHECKER_VERSION,
  branch: "checker",
  build: buildChecker,
};

if (import.meta.main) await runReleaseTask(CHECKER_RELEASE);
