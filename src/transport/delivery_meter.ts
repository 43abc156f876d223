// Measures the amount of bulk data that a peer has received in a sliding period.

/** A position in the stream of bulk data, at a monotonic time. */
export interface Mark {
  readonly atMs: number;
  readonly offset: number;
}

export class DeliveryMeter {
  /** The pongs of the last period, and the one before them. */
  readonly #pongs: Mark[] = [];

  /** Records a pong, and returns the amount that the peer received in the last `periodMs`. */
  measureBytes(pong: Mark, periodMs: number): number {
    const pongs = this.#pongs;
    pongs.push(pong);
    while (pongs.length > 1 && pongs[1].atMs <= pong.atMs - periodMs) pongs.shift();
    const [{ atMs, offset }] = pongs;
    return (pong.offset - offset) * Math.min(1, periodMs / (pong.atMs - atMs));
  }
}
