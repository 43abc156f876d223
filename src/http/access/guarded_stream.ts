// Wraps the body of a streaming response so that it ends when its token is revoked. Access control
// applies this to every route that `streams`, whatever the source of the stream.

import type { Scope } from "../../auth/mod.ts";

/**
 * Returns `response` with a body that ends when `scope` is revoked, and calls `onEnd` once when the
 * body has ended, failed or been cancelled. An event stream is closed, so that its client
 * reconnects and is authorized again. Any other body is aborted, so that a part is not mistaken for
 * the whole.
 */
export function guardStream(response: Response, scope: Scope, onEnd: () => void): Response {
  const isEventStream = response.headers.get("content-type") === "text/event-stream";
  const reader = response.body!.getReader();
  let isOver = false;
  let forgetRevocation = () => {};
  /** Returns false if the body has already ended. */
  const end = (): boolean => {
    if (isOver) return false;
    isOver = true;
    forgetRevocation();
    onEnd();
    return true;
  };
  const revoke = (controller: ReadableStreamDefaultController<Uint8Array>) => {
    if (!end()) return;
    reader.cancel().catch(() => {});
    if (isEventStream) controller.close();
    else controller.error(new Error(scope.revoked().detail));
  };
  const body = new ReadableStream<Uint8Array>(
    {
      start(controller) {
        forgetRevocation = scope.onRevoked(() => revoke(controller));
        // The source can fail while the client is not reading, for example when it is too slow.
        reader.closed.catch((cause) => end() && controller.error(cause));
      },
      async pull(controller) {
        try {
          const { done, value } = await reader.read();
          if (scope.isRevoked) revoke(controller);
          else if (done && end()) controller.close();
          else if (!done && !isOver) controller.enqueue(value);
        } catch (cause) {
          if (end()) controller.error(cause);
        }
      },
      cancel(reason) {
        end();
        return reader.cancel(reason);
      },
    },
    { highWaterMark: 0 },
  );
  return new Response(body, response);
}
