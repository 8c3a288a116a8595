/**
 * The fast way to read basic.publish: class 60, method 40, ticket u16, exchange, routing key, bits (mandatory, immediate).
 *
 * A publisher mostly says the same again: then its bytes are those of the last time, and nothing is decoded.
 */
import { BytesError } from "@effectmq/bytes/BytesError"

/** What a basic.publish says; the same object as long as the publisher says the same. */
export class PublishHead {
  constructor(
    readonly exchange: string,
    readonly routingKey: string,
    readonly mandatory: boolean,
    readonly immediate: boolean
  ) {}
}

/** Class and method id. */
const idBytes = 4

export const isPublish = (bytes: Buffer, start: number): boolean =>
  bytes[start + 3] === 40 && bytes[start + 1] === 60 && bytes[start] === 0 && bytes[start + 2] === 0

/** A larger chunk is not kept alive for being the last. */
const rememberedBytesMax = 256 * 1024

let lastChunk: Buffer | undefined
let lastView: DataView = new DataView(new ArrayBuffer(0))

/** The messages of one chunk share a view, which reads four bytes at a time. */
const viewOf = (bytes: Buffer): DataView => {
  if (bytes === lastChunk) return lastView
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  if (bytes.buffer.byteLength > rememberedBytesMax) return view
  lastChunk = bytes
  return (lastView = view)
}

/** The position of a word in a payload of `size` bytes. The last word overlaps its predecessor unless the size is a multiple of four. */
const wordAt = (index: number, size: number): number => Math.min(idBytes + 4 * index, size - 4)

export class PublishReader {
  private lastSize = -1
  /** The payload of the last method, without its ids. */
  private readonly lastWords: Array<number> = []
  private lastHead: PublishHead | undefined = undefined

  /** @param start of the payload of the method frame. @throws BytesError */
  read(bytes: Buffer, start: number, end: number): PublishHead {
    const { lastHead, lastWords } = this
    const size = end - start
    if (lastHead !== undefined && size === this.lastSize) {
      const view = viewOf(bytes)
      let index = 0
      while (index < lastWords.length && view.getInt32(start + wordAt(index, size), true) === lastWords[index]) index++
      if (index === lastWords.length) return lastHead
    }
    return this.decode(bytes, start, end)
  }

  private decode(bytes: Buffer, start: number, end: number): PublishHead {
    const exchangeAt = start + idBytes + 2
    const keyAt = exchangeAt + 1 + (bytes[exchangeAt] as number)
    const bitsAt = keyAt + 1 + (bytes[keyAt] as number)
    if (!(bitsAt + 1 === end)) throw new BytesError("basic.publish does not fill its frame")
    const bits = bytes[bitsAt] as number
    const head = new PublishHead(
      bytes.toString("utf8", exchangeAt + 1, keyAt),
      bytes.toString("utf8", keyAt + 1, bitsAt),
      (bits & 1) === 1,
      (bits & 2) === 2
    )
    const size = (this.lastSize = end - start)
    const { lastWords } = this
    lastWords.length = Math.ceil((size - idBytes) / 4)
    for (let index = 0; index < lastWords.length; index++) lastWords[index] = bytes.readInt32LE(start + wordAt(index, size))
    this.lastHead = head
    return head
  }
}
