// Releases an npm package by committing it to a dedicated branch, because npm can install only the
// root of a git repository. The working tree and the current branch are not modified.

import { ROOT } from "./bundle.ts";
import { run } from "./run.ts";

export interface Release {
  /** Name of the npm package. */
  readonly name: string;
  readonly version: string;
  /** Name of the branch, and of the task after `release:`. */
  readonly branch: string;
  /** Function that builds the package in a folder. */
  readonly build: (dir: string) => Promise<void>;
}

const EXIT_USAGE = 64;

function formatHelp({ name, version, branch }: Release): string {
  return `Usage: deno task release:${branch}

Builds the package ${name}, commits it to the dedicated branch "${branch}", tags the commit
${branch}-${version}, and writes out/${name}.tgz. After you push the branch and tag, install it with:

  npm install --allow-git=root git+https://HOST/REPOSITORY.git#${branch}
  npm install ./${name}.tgz

On hosts other than GitHub, GitLab and Bitbucket, npm clones the repository's entire history several times.
out/${name}.git contains only this branch. Push it to a separate repository for fast installs.

Exit codes: 0 done, 1 failed, 64 usage.`;
}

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
    // A user who only wants the tarball may not have configured Git.
    const identity = await git(["var", "GIT_COMMITTER_IDENT"], env)
      .then(() => [], () => ["-c", "user.name=Pontoon", "-c", "user.email="]);
    const commit = await git([...identity, "commit-tree", tree, ...parents, "-m", message], env);
    await git(["update-ref", ref, commit], env);
    return commit;
  } finally {
    Deno.removeSync(env.GIT_INDEX_FILE);
  }
}

/**
 * Builds the package, commits and tags it in `repository`, and writes its tarball and a repository
 * with only its branch to `out` there. Returns a summary.
 */
export async function releasePackage(release: Release, repository: string): Promise<string> {
  const { name, version, branch } = release;
  const dir = Deno.makeTempDirSync({ prefix: `${name}-` });
  try {
    // npm tarballs have a top-level folder named `package`.
    const folder = `${dir}/package`;
    await release.build(folder);
    const commit = await commitFolder(repository, folder, branch, `${name} ${version}`);
    const tag = `${branch}-${version}`;
    await git(["-C", repository, "tag", "--force", tag, commit]);
    const alone = `${repository}/out/${name}.git`;
    Deno.mkdirSync(alone, { recursive: true });
    await run("tar", ["-czf", `${repository}/out/${name}.tgz`, "-C", dir, "package"]);
    await git(["init", "--quiet", "--bare", "--initial-branch", branch, alone]);
    await git(["-C", repository, "push", "--quiet", "--force", alone, branch, tag]);
    return `branch ${branch}, tag ${tag}: ${commit.slice(0, 10)}\nout/${name}.tgz\nout/${name}.git`;
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}

/** Runs a `release:` task with the command line's arguments. */
export async function runReleaseTask(release: Release): Promise<void> {
  if (Deno.args.length > 0) {
    console.log(formatHelp(release));
    Deno.exit(Deno.args[0] === "--help" ? 0 : EXIT_USAGE);
  }
  console.log(await releasePackage(release, ROOT));
}
