// Tests committing the SDK package to a dedicated branch, from which npm can install it.

import { assertEquals } from "@std/assert";
import { commitFolder } from "../../../scripts/release_client.ts";

function git(folder: string, ...args: string[]): string {
  const identity = ["-c", "user.name=a", "-c", "user.email=a@b.example"];
  const { stdout } = new Deno.Command("git", { args: ["-C", folder, ...identity, ...args] })
    .outputSync();
  return new TextDecoder().decode(stdout).trim();
}

Deno.test("commitFolder() commits a folder to a branch without changing the working tree", async () => {
  const dir = Deno.makeTempDirSync();
  const names = { GIT_AUTHOR_NAME: "a", GIT_COMMITTER_NAME: "a" };
  const mails = { GIT_AUTHOR_EMAIL: "a@b.example", GIT_COMMITTER_EMAIL: "a@b.example" };
  for (const [name, value] of Object.entries({ ...names, ...mails })) Deno.env.set(name, value);
  try {
    const [repository, folder] = [`${dir}/repository`, `${dir}/package`];
    Deno.mkdirSync(repository);
    Deno.mkdirSync(folder);
    git(repository, "init", "-q", "-b", "main");
    Deno.writeTextFileSync(`${repository}/a`, "a");
    git(repository, "add", "a");
    git(repository, "commit", "-q", "-m", "one");
    Deno.writeTextFileSync(`${repository}/b`, "not committed");
    Deno.writeTextFileSync(`${folder}/mod.js`, "1");
    const first = await commitFolder(repository, folder, "client", "first");
    assertEquals(await commitFolder(repository, folder, "client", "the same"), first);
    Deno.writeTextFileSync(`${folder}/mod.js`, "2");
    const second = await commitFolder(repository, folder, "client", "second");
    assertEquals(git(repository, "rev-parse", "client", "client^"), `${second}\n${first}`);
    assertEquals(git(repository, "ls-tree", "--name-only", "client"), "mod.js");
    assertEquals(git(repository, "status", "--short", "--branch"), "## main\n?? b");
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
