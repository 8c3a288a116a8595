/**
 * Limits the packets that another broker may send. The client library gathers a packet of any size in memory before it looks at it.
 */
import type { EventEmitter } from "node:events"

/** Given the first bytes of a packet, returns how many bytes follow them, or undefined if its length is not complete yet. */
export type LengthReader = (head: ReadonlyArray<number>) => number | undefined

/** A byte of flags, then the Remaining Length [MQTT5 2.1.4]. */
export const mqttLength: LengthReader = (head) =>
  head.length < 2 || (head.length < 5 && head[head.length - 1] >= 0x80)
    ? undefined
    : head.slice(1).reduceRight((length, byte) => length * 0x80 + (byte & 0x7f), 0)

/** Watches the stream from its first byte. Calls `refuse` once, as soon as a packet announces more than `bytesMax`. */
export const limitPackets = (
  stream: Pick<EventEmitter, "on">,
  lengthOf: LengthReader,
  bytesMax: number,
  refuse: (reason: string) => void
): void => {
  const head: Array<number> = []
  let skipped = 0
  stream.on("data", (chunk: Uint8Array) => {
    let at = skipped
    while (at < chunk.length) {
      head.push(chunk[at++])
      const length = lengthOf(head)
      if (length === undefined) continue
      head.length = 0
      at += length
      if (length <= bytesMax) continue
      at = Number.POSITIVE_INFINITY
      refuse(`the other broker sends a packet of ${length} bytes, and the limit is ${bytesMax}`)
    }
    skipped = at - chunk.length
  })
}
