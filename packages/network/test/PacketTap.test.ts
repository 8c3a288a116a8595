import { expect, it } from "vitest"
import type { Connection } from "../src/connections/Connection.js"
import { type PacketFormat, PacketTap } from "../src/clients/PacketTap.js"
import { PacketWatches } from "../src/clients/PacketTraces.js"

/** A size of two bytes, then a letter again and again. */
const format: PacketFormat = {
  protocol: "mqtt",
  sizeAt: (bytes, at) => (bytes.length - at < 2 ? 0 : bytes.readUInt16BE(at)),
  decode: (head) => ({ type: head.toString("latin1", 2, 3), fields: { pairs: [{ name: "password", value: "hush" }] } })
}

const packetOf = (letter: string, size: number): Buffer => {
  const packet = Buffer.alloc(size, letter)
  packet.writeUInt16BE(size)
  return packet
}

const tapped = (unsentBytes: number) => {
  const watches = new PacketWatches()
  const output: { listener?: ((bytes: Buffer) => void) | undefined } = {}
  const tapOutput: Connection["tapOutput"] = (listener) => {
    output.listener = listener
    return unsentBytes
  }
  const client = { clientId: "a", connection: { remoteAddress: "127.0.0.1", remotePort: 1, tapOutput } as Connection }
  const watch = watches.watch("a")
  const tap = PacketTap.follow(undefined, watches, client, () => format)
  return { watch, output, follow: () => PacketTap.follow(tap, watches, client, () => format) }
}

it.each([1, 7, 5000, 100_000])("finds the packets in output that leaves in pieces of %i bytes", async (pieceBytes) => {
  const { output, watch } = tapped(3)
  const bytes = Buffer.concat([Buffer.from("old"), packetOf("a", 3), packetOf("b", 20_000), packetOf("c", 40)])
  for (let at = 0; at < bytes.length; at += pieceBytes) output.listener?.(bytes.subarray(at, at + pieceBytes))
  const { packets } = await watch.take()
  expect(packets.map(({ sizeBytes, type }) => `${type} ${sizeBytes}`)).toEqual(["a 3", "b 20000", "c 40"])
  expect(packets[0]?.fields).toEqual({ pairs: [{ name: "password", value: "[redacted]" }] })
})

it("a watcher that falls behind is told what it missed, and its end frees the connection", async () => {
  const { follow, output, watch } = tapped(0)
  for (let count = 0; count < 600; count++) output.listener?.(packetOf("a", 3))
  expect(await watch.take()).toMatchObject({ packets: { length: 500 }, missed: 100 })
  watch.close()
  expect([follow(), output.listener]).toEqual([undefined, undefined])
})
