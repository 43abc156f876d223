// `deno task release:client`: commits the SDK package to a dedicated branch, because npm can
// install only the root of a git repository. The working tree and the current branch are not
// modified.

import { fileURLToPath } from "node:url";
import { PONTOON_VERSION } from "../src/node/config.ts";
import { buildClient } from "./build_client.ts";
import { run } from "./support/run.ts";

const BRANCH = "client";
const HELP = `Usage: deno task release:client

Builds the SDK package, commits it to the dedicated branch "${BRANCH}", tags the commit
${BRANCH}-${PONTOON_VERSION}, and writes out/pontoon-client.tgz. After you push the branch and tag, install it with:

  npm install git+https://HOST/REPOSITORY.git#${BRANCH}
  npm install ./pontoon-client.tgz

On hosts other than GitHub, GitLab and Bitbucket, npm clones the repository's entire history several times.
out/pontoon-client.git contains only this branch. Push it to a separate repository for fast installs.

Exit codes: 0 done, 1 failed, 64 usage.`;
const EXIT_USAGE = 64;

async function git(args: readonly string[], env = {}): Promise<string> {
  return (await run("git", args, { env })).trim();
}

/**
 * Commits the contents of `folder` to `branch`, unless they are unchanged. Returns the branch's
 * commit.
 */
export async function commitFolder(
  repository: string,
  folder: string,
  branch: string,
  message: string,
): Promise<string> {
  const gitDir = await git(["-C", repository, "rev-parse", "--absolute-git-dir"]);
  // Use a temporary index, so that the user's staged changes are not affected.
  const env = { GIT_INDEX_FILE: `${folder}.index`, GIT_DIR: gitDir, GIT_WORK_TREE: folder };
  try {
    await git(["add", "--all", "--force", "."], env);
    const tree = await git(["write-tree"], env);
    const ref = `refs/heads/${branch}`;
    const before = await git(["rev-parse", "--quiet", "--verify", ref], env)
      .catch(() => undefined);
    if (before !== undefined && await git(["rev-parse", `${before}^{tree}`], env) === tree) {
      return before;
    }
    const parents = before === undefined ? [] : ["-p", before];
    const commit = await git(["commit-tree", tree, ...parents, "-m", message], env);
    await git(["update-ref", ref, commit], env);
    return commit;
  } finally {
    Deno.removeSync(env.GIT_INDEX_FILE);
  }
}

if (import.meta.main) {
  if (Deno.args.length > 0) {
    console.log(HELP);
    Deno.exit(Deno.args[0] === "--help" ? 0 : EXIT_USAGE);
  }
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-client-" });
  try {
    // npm tarballs have a top-level folder named `package`.
    const folder = `${dir}/package`;
    await buildClient(folder);
    const root = fileURLToPath(new URL("../", import.meta.url));
    const commit = await commitFolder(root, folder, BRANCH, `pontoon-client ${PONTOON_VERSION}`);
    const tag = `${BRANCH}-${PONTOON_VERSION}`;
    await git(["-C", root, "tag", "--force", tag, commit]);
    Deno.mkdirSync(`${root}/out`, { recursive: true });
    const tarball = `${root}/out/pontoon-client.tgz`;
    await run("tar", ["-czf", tarball, "-C", dir, "package"]);
    const alone = `${root}/out/pontoon-client.git`;
    Deno.mkdirSync(alone, { recursive: true });
    await git(["init", "--quiet", "--bare", "--initial-branch", BRANCH, alone]);
    await git(["-C", root, "push", "--quiet", "--force", alone, BRANCH, tag]);
    console.log(
      `branch ${BRANCH}, tag ${tag}: ${
        commit.slice(0, 10)
      }\nout/pontoon-client.tgz\nout/pontoon-client.git`,
    );
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}
