/**
 * MQTT devices that connect over TLS and keep their TLS sessions, so that they offer to resume them when they return.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { connect, createSecureContext } from "node:tls"
import * as packets from "./packets.mjs"
import { fixtureFile } from "./peers.mjs"
import { keyExchange } from "./RawClient.mjs"
import { pooled } from "./scale/tasks.mjs"

export class TlsDevices {
  #sessions = []
  #sockets = []
  #secureContext

  constructor(count, { hasCertificate = false } = {}) {
    const read = (name) => readFileSync(fixtureFile(name))
    this.count = count
    const identity = hasCertificate && { cert: read("client.pem"), key: read("client.key.pem") }
    this.#secureContext = createSecureContext({ ecdhCurve: keyExchange, ...identity })
  }

  /** Resolves with the number of resumed sessions, once every device has its CONNACK. */
  async connect(port, atOnce) {
    this.#sockets = await pooled(this.count, atOnce, async (index) => {
      const at = { port, host: "127.0.0.1", rejectUnauthorized: false }
      const socket = connect({ ...at, secureContext: this.#secureContext, session: this.#sessions[index] }).setNoDelay()
      socket.on("session", (session) => {
        this.#sessions[index] = session
      })
      await once(socket, "secureConnect")
      socket.write(packets.connect(`device-${index}`))
      const [connack] = await once(socket, "data")
      if (connack[3] !== 0) throw new Error(`a CONNECT was refused with ${connack[3]}`)
      return socket
    })
    return this.#sockets.filter((socket) => socket.isSessionReused()).length
  }

  leave() {
    const closed = (socket) => new Promise((resolve) => socket.on("error", () => {}).on("close", resolve))
    return Promise.all(this.#sockets.splice(0).map((socket) => closed(socket.end(packets.disconnect))))
  }
}
