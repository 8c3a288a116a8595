/**
 * Adapts a stream that is not a socket. The system copies what is written to a socket, so a connection reuses its output buffer at once,
 * and it changes and keeps its input. Any other stream may pass the same memory on, so this adapter copies in both directions.
 */
import { Duplex } from "node:stream"

type Done = (error?: Error | null) => void

export class CopyingStream extends Duplex {
  constructor(private readonly inner: Duplex) {
    super()
    inner.on("data", (chunk: unknown) => {
      if (!(chunk instanceof Uint8Array)) this.destroy(new TypeError("the stream must yield bytes"))
      else if (!this.push(Buffer.from(chunk))) inner.pause()
    })
    inner.on("end", () => this.push(null))
    inner.on("error", (error) => this.destroy(error))
    // Input that has arrived in full is still read.
    inner.on("close", () =>
      inner.readableEnded && !this.readableEnded ? this.once("end", () => this.destroy()) : this.destroy()
    )
  }

  override _read(): void {
    this.inner.resume()
  }

  override _write(chunk: Buffer, _encoding: string, done: Done): void {
    // A stream that allows no half-open state has ended its output with its input.
    if (chunk.length === 0 || this.inner.writableEnded || this.inner.destroyed) done()
    else this.inner.write(Buffer.from(chunk), done)
  }

  override _final(done: Done): void {
    this.inner.end(() => done())
  }

  override _destroy(error: Error | null, done: Done): void {
    this.inner.destroy()
    done(error)
  }
}
