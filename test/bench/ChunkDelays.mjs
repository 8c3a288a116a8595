/**
 * The times from the sending of a chunk of messages until a subscriber has all of it. It needs a single publisher with QoS 0.
 */
export class ChunkDelays {
  #sentAtMs = []
  #delaysMs = []
  #chunkMessages = 1

  sent(chunkMessages) {
    this.#chunkMessages = chunkMessages
    this.#sentAtMs.push(performance.now())
  }

  /** One subscriber's count of messages has grown from `before` to `after`. */
  received(before, after) {
    const end = Math.floor(after / this.#chunkMessages)
    for (let chunk = Math.floor(before / this.#chunkMessages); chunk < end; chunk++)
      this.#delaysMs.push(performance.now() - this.#sentAtMs[chunk])
  }

  /** Returns the p99 in ms since the last call. */
  takeP99() {
    const sorted = this.#delaysMs.splice(0).sort((left, right) => left - right)
    return sorted[Math.floor(sorted.length * 0.99)]
  }
}
