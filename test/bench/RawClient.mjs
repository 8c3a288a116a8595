/**
 * One connection of the load generator: raw bytes, no parser on the way of a message.
 *
 * Every message of a case has the same size, so received bytes divided by that size is the count; the first byte of a packet
 * is checked once per chunk. All connections read into one buffer, which is used up before the next read.
 */
import { connect as connectSocket } from "node:net"
import { connect as connectTls } from "node:tls"
import * as packets from "./packets.mjs"

const shared = Buffer.allocUnsafe(1024 * 1024)

/** What most TLS clients offer first. It is named, because the default follows the machine's OpenSSL configuration and decides most of a handshake's cost. */
export const keyExchange = "X25519"

/** The size of a packet of less than 130 bytes, or 0 while it is incomplete. */
const firstPacketSize = (bytes) => (bytes.length >= 2 && bytes.length >= 2 + bytes[1] ? 2 + bytes[1] : 0)

export class RawClient {
  onBytes = () => {}
  onDrain = () => {}
  blocked = false
  closed = false

  /** Resolves when the broker has accepted the client. `onAccepted` is in time for what comes right behind the CONNACK. */
  static open(port, clientId, options = {}) {
    return new Promise((resolve, reject) => {
      const client = new RawClient()
      let head = Buffer.alloc(0)
      client.onBytes = (bytes, length) => {
        head = Buffer.concat([head, bytes.subarray(0, length)])
        const size = firstPacketSize(head)
        if (size === 0) return
        if (head[0] !== 0x20 || head[3] !== 0) reject(new Error(`${clientId} was refused: ${head.toString("hex")}`))
        client.onBytes = () => {}
        options.onAccepted?.(client)
        if (head.length > size) client.onBytes(head.subarray(size), head.length - size)
        resolve(client)
      }
      client.socket = (options.isTls ? connectTls : connectSocket)({
        rejectUnauthorized: false,
        ecdhCurve: keyExchange,
        port,
        host: "127.0.0.1",
        localAddress: options.localAddress,
        noDelay: true,
        onread: {
          buffer: shared,
          callback: (length, bytes) => {
            client.onBytes(bytes, length)
            return true
          }
        }
      })
      const greet = () => client.socket.write(packets.connect(clientId, options))
      client.socket.on(options.isTls ? "secureConnect" : "connect", greet)
      client.socket.on("drain", () => {
        client.blocked = false
        client.onDrain()
      })
      client.socket.on("error", (error) => {
        client.closed = true
        reject(error)
      })
      client.socket.on("close", () => {
        client.closed = true
        reject(new Error(`${clientId}: the broker closed the connection`))
      })
    })
  }

  subscribe(filter, qos, version) {
    return new Promise((resolve, reject) => {
      let head = Buffer.alloc(0)
      this.onBytes = (bytes, length) => {
        head = Buffer.concat([head, bytes.subarray(0, length)])
        const size = firstPacketSize(head)
        if (size === 0) return
        this.onBytes = () => {}
        if (head[0] === 0x90 && head[size - 1] < 0x80) resolve()
        else reject(new Error(`subscription to ${filter} was refused`))
      }
      this.socket.write(packets.subscribe(filter, qos, version))
    })
  }

  write(bytes) {
    if (!this.socket.write(bytes)) this.blocked = true
  }

  end() {
    this.onBytes = () => {}
    this.onDrain = () => {}
    this.socket.end(packets.disconnect)
  }
}
