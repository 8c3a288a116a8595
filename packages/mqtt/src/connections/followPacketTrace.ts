/**
 * Begins or ends the recording of a connection's packets, as its client id is watched or not.
 */
import { PacketTap } from "@effectmq/network/clients/PacketTap"
import { packetSizeAt } from "../codec/PacketParser.js"
import type { ConnectionMachine } from "./core/ConnectionMachine.js"

export const followPacketTrace = (machine: ConnectionMachine): void => {
  const { context, parser, version } = machine
  parser.tap = PacketTap.follow(parser.tap, context.packets, machine, () => ({
    protocol: "mqtt",
    sizeAt: packetSizeAt,
    decode: async (head, sizeBytes) => (await import("./decodeTraced.js")).decodeTraced(head, sizeBytes, version)
  }))
}
