// `deno task release:client`: releases the SDK's npm package as a git branch and a tarball.
//
// It also builds a repository with only that branch, because npm clones the full history from hosts
// other than GitHub, GitLab and Bitbucket.

import { PONTOON_VERSION } from "../src/node/config.ts";
import { buildClient } from "./build_client.ts";
import { runReleaseTask } from "./support/release.ts";

export { commitFolder } from "./support/release.ts";

if (import.meta.main) {
  await runReleaseTask({
    name: "pontoon-client",
    version: PONTOON_VERSION,
    branch: "client",
    build: buildClient,
  });
}
