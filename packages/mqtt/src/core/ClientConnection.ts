/**
 * Gives each packet of a client to the file in `packets/` that is about it.
 */
import type { ControlPacket } from "../codec/Packets.js"
import type { ParsedPublish } from "../codec/ParsedPublish.js"
import { encodePingresp } from "../codec/Ping.js"
import { reviewRights } from "./ClientRights.js"
import { ConnectionMachine } from "./ConnectionMachine.js"
import { handleAuth } from "./packets/Auth.js"
import { handleConnect } from "./packets/Connect.js"
import { handleDisconnect } from "./packets/Disconnect.js"
import { handlePuback } from "./packets/Puback.js"
import { handlePubcomp } from "./packets/Pubcomp.js"
import { handlePublish } from "./packets/Publish.js"
import { handlePubrec } from "./packets/Pubrec.js"
import { handlePubrel } from "./packets/Pubrel.js"
import { handleSubscribe } from "./packets/Subscribe.js"
import { handleUnsubscribe } from "./packets/Unsubscribe.js"

/** A change of subscriptions invalidates routes and searches retained messages. */
const unitsPerFilter = 64

export class ClientConnection extends ConnectionMachine {
  onPublish(publish: ParsedPublish): void {
    if (!this.isConnected()) return
    this.chunkMessages++
    handlePublish(this, publish)
  }

  onPuback(packetId: number, _reasonCode: number): void {
    if (this.isConnected()) handlePuback(this, packetId)
  }

  onPubrec(packetId: number, reasonCode: number): void {
    if (this.isConnected()) handlePubrec(this, packetId, reasonCode)
  }

  onPubrel(packetId: number, _reasonCode: number): void {
    if (this.isConnected()) handlePubrel(this, packetId)
  }

  onPubcomp(packetId: number, _reasonCode: number): void {
    if (this.isConnected()) handlePubcomp(this, packetId)
  }

  /** [MQTT-3.12.4-1] */
  onPingreq(): void {
    if (!this.isConnected()) return
    this.context.counters.pings++
    encodePingresp(this.connection)
  }

  onPacket(packet: ControlPacket): void {
    if (packet.type === "connect") {
      handleConnect(this, packet)
    } else if (packet.type === "auth") {
      handleAuth(this, packet)
    } else if (packet.type === "disconnect") {
      handleDisconnect(this, packet)
    } else if (this.isConnected()) {
      this.charge(unitsPerFilter * (packet.type === "subscribe" ? packet.entries : packet.filters).length)
      if (packet.type === "subscribe") handleSubscribe(this, packet)
      else handleUnsubscribe(this, packet)
    }
  }

  reviewRights(): Iterable<void> {
    return reviewRights(this)
  }
}
