/**
 * An MQTT client that publishes in bursts, and counts and acknowledges what it receives. Its own packets are those of MQTT 3.1.1 at QoS 1,
 * and `ask` sends any others.
 */
import { once } from "node:events"
import { createConnection } from "node:net"
import * as packets from "../packets.mjs"

const [connack, publish, puback, pubrec, pubrel] = [2, 3, 4, 5, 6]
const payload = Buffer.alloc(64, "a")

export class MqttClient {
  received = 0
  isSessionPresent = false
  /** Is called with the number of messages in each read. */
  onMessages = undefined
  #waiting = []
  #held = Buffer.alloc(0)

  /** `index` chooses the node, and one of several loopback addresses, which together have enough source ports. */
  static async open(run, clientId, { clean = true, index = 0, ...more } = {}) {
    const [port, localAddress] = [run.nodes[index % run.nodes.length].mqtt, `127.0.0.${2 + (index % 50)}`]
    const client = new MqttClient(createConnection({ port, host: "127.0.0.1", localAddress, noDelay: true }))
    await client.ask(packets.connect(clientId, { clean, ...more }))
    return client
  }

  constructor(socket) {
    this.socket = socket
    this.socket.on("error", () => {})
    this.socket.on("close", () => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error("the broker closed an MQTT connection"))
    })
    this.socket.on("data", (chunk) => this.#take(Buffer.concat([this.#held, chunk])))
  }

  subscribe(filter, qos = 1) {
    return this.ask(packets.subscribe(filter, qos))
  }

  /** Resolves when all are acknowledged. */
  publish(topics, isRetained = false) {
    const packetOf = (topic, at) =>
      isRetained ? packets.retained(topic, payload, at + 1) : packets.publish(topic, payload, 1, at + 1)
    return this.ask(Buffer.concat(topics.map(packetOf)), topics.length)
  }

  async close() {
    if (!this.socket.destroyed) await once(this.socket.end(packets.disconnect), "close").catch(() => {})
  }

  /** Writes the packets, and resolves with the body of the last answer. */
  ask(bytes, answers = 1) {
    return new Promise((resolve, reject) => {
      if (this.socket.destroyed) return reject(new Error("the MQTT connection is closed"))
      this.#waiting.push({ answers, resolve, reject })
      this.socket.write(bytes)
    })
  }

  #take(bytes) {
    const acknowledgements = []
    const receivedBefore = this.received
    let at = 0
    for (;;) {
      let [start, length] = [at + 1, 0]
      for (let factor = 1; start < bytes.length; factor *= 128, start++) {
        length += (bytes[start] & 127) * factor
        if (bytes[start] < 128) break
      }
      if (++start + length > bytes.length) break
      const [first, body] = [bytes[at], bytes.subarray(start, start + length)]
      at = start + length
      if (first >> 4 === publish) {
        this.received++
        const idAt = 2 + body.readUInt16BE(0)
        if ((first & 6) !== 0) acknowledgements.push((first & 4) === 0 ? 0x40 : 0x50, 2, body[idAt], body[idAt + 1])
      } else if ((first >> 4 === puback || first >> 4 === pubrec) && body[2] >= 0x80) {
        this.#waiting.shift()?.reject(new Error(`a publish was refused with the reason ${body[2]}`))
        this.socket.destroy()
        return
      } else if (first >> 4 === pubrec || first >> 4 === pubrel) {
        acknowledgements.push(first >> 4 === pubrec ? 0x62 : 0x70, 2, body[0], body[1])
      } else if (first >> 4 === connack && body[1] !== 0) {
        this.#waiting.shift().reject(new Error(`CONNACK ${body[1]}`))
      } else {
        if (first >> 4 === connack) this.isSessionPresent = body[0] === 1
        if (this.#waiting.length > 0 && --this.#waiting[0].answers === 0) this.#waiting.shift().resolve(body)
      }
    }
    this.#held = bytes.subarray(at)
    if (acknowledgements.length > 0 && this.socket.writable) this.socket.write(Buffer.from(acknowledgements))
    if (this.received > receivedBefore) this.onMessages?.(this.received - receivedBefore)
  }
}
