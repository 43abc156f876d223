// What the door of one node has the door of another do: that of the node which leads a partition, and so has all that its
// keys hold. Knows nothing of what it is; the doors' own bytes travel both ways. Done once at most (RULES 13).

import { BytesReader, BytesWriter } from "../../base/codec.ts";
import type { PartitionId } from "../../base/ids.ts";
import { failure } from "../failure.ts";
import { openAnswer, packedWith, RequestKind } from "../forward.ts";
import type { ErrandAnswer, Failure, RequestOptions } from "../api_types.ts";
import type { Operation } from "./operations.ts";
import type { Router } from "./router.ts";

/** Does what a request asks for. Never rejects. */
export type ErrandListener = (request: Uint8Array) => Promise<Uint8Array>;

const CLOSED = failure("unavailable", "none", "the node that was asked has no such door");

class Errand implements Operation<ErrandAnswer> {
  readonly changes = true;
  readonly repeatable = false;

  constructor(
    readonly partition: PartitionId,
    readonly request: Uint8Array,
    /** For when the leader turns out to be here. */
    readonly here: (request: Uint8Array) => Promise<ErrandAnswer | Failure>,
  ) {}

  local(_: unknown, __: number, settle: (answer: ErrandAnswer | Failure) => void): void {
    void this.here(this.request).then(settle);
  }

  encode(): Uint8Array {
    const { partition, request } = this;
    return new BytesWriter(request.length + 8).u8(RequestKind.Errand).u32(partition).raw(request)
      .view();
  }

  decode(bytes: Uint8Array): ErrandAnswer | Failure {
    const { header, reader } = openAnswer(bytes);
    return header.ok ? { ok: true, bytes: reader.raw(reader.remaining).slice() } : header;
  }
}

export class Errands {
  readonly #router: Router;
  #listener: ErrandListener | undefined;

  constructor(router: Router) {
    this.#router = router;
  }

  /** Has `listener`, and no earlier one, do what other nodes ask for. */
  listen(listener: ErrandListener): void {
    this.#listener = listener;
  }

  ask(
    partition: PartitionId,
    request: Uint8Array,
    options: RequestOptions,
  ): Promise<ErrandAnswer | Failure> {
    const here = (own: Uint8Array) => this.#do(own);
    return this.#router.errand(new Errand(partition, request, here), options);
  }

  async #do(request: Uint8Array): Promise<ErrandAnswer | Failure> {
    if (this.#listener === undefined) return CLOSED;
    return { ok: true, bytes: await this.#listener(request) };
  }

  /** The answer to another node. */
  async receive(reader: BytesReader): Promise<Uint8Array> {
    // Copied: it outlives the frame.
    const answer = await this.#do(reader.raw(reader.remaining).slice());
    if (!answer.ok) return packedWith(answer, (writer) => writer, 0);
    const { bytes } = answer;
    return packedWith({ ok: true }, (writer) => writer.raw(bytes), bytes.length);
  }
}
