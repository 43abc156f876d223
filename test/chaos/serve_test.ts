// Tests of the report server.

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { saveCampaign } from "../../chaos/campaign/folder.ts";
import { handleRequest } from "../../chaos/serve.ts";
import { denoCommand } from "../../chaos/systems/deno_command.ts";
import { execute, plan, violation } from "./fake_campaign.ts";

Deno.test("reports are listed and served, but hidden files and files outside the root are not", async () => {
  const dir = Deno.makeTempDirSync();
  const root = `${dir}/reports`;
  try {
    const get = (path: string, method = "GET") =>
      handleRequest(new Request(`http://localhost${path}`, { method }), root);
    assertStringIncludes(await (await get("/")).text(), "No reports yet");
    Deno.mkdirSync(`${root}/a-campaign/a-run`, { recursive: true });
    Deno.writeTextFileSync(`${root}/a-campaign/index.html`, "<p>overview");
    Deno.writeTextFileSync(`${root}/a-campaign/campaign.json`, '{"version":1,"seed":1,"runs":[]}');
    Deno.writeTextFileSync(`${root}/a-campaign/a-run/history.edn`, "{}");
    Deno.writeTextFileSync(`${root}/.hidden`, "no");
    Deno.writeTextFileSync(`${dir}/secret`, "no");
    const list = await get("/");
    assertEquals(list.headers.get("content-type"), "text/html; charset=utf-8");
    assertStringIncludes(await list.text(), 'href="a-campaign/index.html"');
    const page = await get("/a-campaign/index.html");
    assertEquals([page.status, await page.text()], [200, "<p>overview"]);
    const history = await get("/a-campaign/a-run/history.edn");
    assertEquals(history.headers.get("content-type"), "text/plain; charset=utf-8");
    await history.body?.cancel();
    assertEquals((await get("/a-campaign")).headers.get("location"), "/a-campaign/index.html");
    for (const path of ["/%2e%2e/secret", "/.hidden", "/a-campaign/..%2f..%2fsecret", "/nothing"]) {
      assertEquals((await get(path)).status, 404, path);
    }
    assertEquals((await get("/a-campaign/campaign.json")).status, 404);
    assertEquals((await get("/%zz")).status, 400);
    assertEquals((await get("/", "POST")).status, 405);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a campaign with a violation is listed without access to the environment", async () => {
  const root = Deno.makeTempDirSync();
  try {
    const campaign = plan("--system", "cmd:A=b ./store {port}", "--nemesis", "kill,pause");
    await execute(campaign, () => violation("lost write"));
    saveCampaign(campaign, `${root}/campaign-1`);
    const script = `import { listPage } from "${new URL("../../chaos/serve.ts", import.meta.url)}";
      console.log(listPage(Deno.args[0]));`;
    Deno.writeTextFileSync(`${root}/list.js`, script);
    const { program, args } = denoCommand(["--allow-read"], `${root}/list.js`, [root]);
    const { stdout } = await new Deno.Command(program, { args, stderr: "inherit" }).output();
    assertMatch(new TextDecoder().decode(stdout), /mark violation.*href="campaign-1\/index.html"/s);
  } finally {
    Deno.removeSync(root, { recursive: true });
  }
});
