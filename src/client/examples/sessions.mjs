// Example: a web server for Node, whose instances share sessions and a rate limit.
//
//   npm install --allow-git=root git+https://…/pontoon.git
//   node sessions.mjs 8080 http://127.0.0.1:7001
//   curl -i http://127.0.0.1:8080/login?user=ada   (then send the returned cookie)

import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { connect } from "pontoon";

const [port = "8080", ...nodes] = process.argv.slice(2);
const kv = await connect(nodes.length > 0 ? nodes : "http://127.0.0.1:7001");
const SESSION_MS = 30 * 60_000;

createServer(async (request, response) => {
  const url = new URL(request.url, "http://localhost");
  const respond = (status, text, headers = {}) =>
    response.writeHead(status, headers).end(`${text}\n`);
  try {
    const client = request.socket.remoteAddress;
    const { allowed, retryAfterMs } = await kv.rateLimit(`web/${client}`, {
      limit: 20,
      windowMs: 10_000,
    });
    if (!allowed) {
      return respond(429, "too many requests", { "retry-after": Math.ceil(retryAfterMs / 1000) });
    }
    if (url.pathname === "/login") {
      const id = randomUUID();
      await kv.set(`session/${id}`, { user: url.searchParams.get("user") }, { ttlMs: SESSION_MS });
      return respond(200, "welcome", { "set-cookie": `session=${id}; HttpOnly; SameSite=Lax` });
    }
    const id = /\bsession=([\w-]+)/.exec(request.headers.cookie ?? "")?.[1];
    const session = id === undefined ? null : (await kv.get(`session/${id}`)).value;
    if (session === null) return respond(401, "log in first");
    await kv.touch(`session/${id}`, SESSION_MS);
    return respond(200, `hello ${session.user}`);
  } catch (error) {
    return respond(503, `try again: ${error.code ?? error}`);
  }
}).listen(Number(port), "127.0.0.1", () => console.log(`http://127.0.0.1:${port}`));
