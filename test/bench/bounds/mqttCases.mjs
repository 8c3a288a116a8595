/**
 * The MQTT cases of `bounds`. `prepare` runs once for each target, and returns one round.
 */
import { once } from "node:events"
import { connect } from "node:net"
import { generate } from "mqtt-packet"
import * as packets from "../packets.mjs"
import { pooled, range } from "../scale/tasks.mjs"
import { TlsDevices } from "../TlsDevices.mjs"

const atOnce = 150
const payload = Buffer.alloc(64)

class Device {
  /** The device whose request a delivery to this one completes. */
  publisher = undefined
  #missing = 0
  #done = undefined

  constructor(id, socket) {
    this.topic = `devices/${id}/commands`
    this.socket = socket.on("data", (bytes) => this.#take(bytes))
  }

  /** Resolves when `answers` packets have come because of these bytes. */
  ask(bytes, answers = 1) {
    return new Promise((resolve, reject) => {
      this.#missing = answers
      this.#done = (error) => (error === undefined ? resolve() : reject(error))
      this.socket.write(bytes)
    })
  }

  leave() {
    return once(this.socket.end(packets.disconnect), "close")
  }

  #take(bytes) {
    for (let at = 0; at < bytes.length; at += 2 + bytes[at + 1]) {
      const type = bytes[at] >> 4
      if (type === 2 && bytes[at + 3] !== 0) return this.#done(new Error(`a CONNECT was refused with ${bytes[at + 3]}`))
      const idAt = at + 4 + bytes[at + 3]
      if (type === 3) this.socket.write(Buffer.from([0x40, 2, bytes[idAt], bytes[idAt + 1]]))
      const waiter = type === 3 ? this.publisher : this
      if (--waiter.#missing === 0) waiter.#done()
    }
  }
}

const connectAll = async ({ port }, names, connects) =>
  pooled(names.length, atOnce, async (index) => {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true })
    await once(socket, "connect")
    const device = new Device(names[index], socket)
    await device.ask(connects[index])
    return device
  })

const leaveAll = (devices) => pooled(devices.length, atOnce, (index) => devices[index].leave())

const anonymous = async (target, { measure, scaled }) => {
  const names = range(scaled(2000)).map((index) => `device-${index}`)
  const connects = names.map((name) => packets.connect(name))
  const pairCount = Math.min(324, names.length >> 1)
  const exchange = async (publisher, subscriber) => {
    const publish = packets.publish(subscriber.topic, payload, 1)
    subscriber.publisher = publisher
    for (const _ of range(30)) await publisher.ask(publish, 2)
  }
  return async () => {
    const devices = await measure("connect", names.length, () => connectAll(target, names, connects))
    await measure("subscribe", names.length, () =>
      pooled(names.length, atOnce, (index) => devices[index].ask(packets.subscribe(devices[index].topic, 1)))
    )
    await measure("QoS 1, one in flight", pairCount * 30, () =>
      Promise.all(range(pairCount).map((index) => exchange(devices[2 * index], devices[2 * index + 1])))
    )
    await measure("disconnect", names.length, () => leaveAll(devices))
  }
}

const secretsOf = async ({ cluster }, names) => {
  if (cluster === undefined) return names.map(() => "x".repeat(48))
  const url = `http://127.0.0.1:${cluster.nodes[0].adminPort}/api/v1/devices`
  const answer = await fetch(url, { method: "POST", body: JSON.stringify({ names }) })
  if (!answer.ok) throw new Error(`the devices were not created: ${await answer.text()}`)
  return (await answer.json()).devices.map(({ secret }) => secret)
}

const withSecrets = async (target, { measure, scaled }) => {
  const names = range(scaled(2000)).map((index) => `device-${index}`)
  const secrets = await secretsOf(target, names)
  const connects = names.map((name, at) => generate({ cmd: "connect", clientId: name, username: name, password: secrets[at] }))
  return async () =>
    leaveAll(await measure("connect with a device secret", names.length, () => connectAll(target, names, connects)))
}

const overTls =
  (suffix, options) =>
  async ({ port }, { measure, scaled }) => {
    const count = scaled(400)
    return async () => {
      const devices = new TlsDevices(count, options)
      await measure(`TLS connect${suffix}`, count, () => devices.connect(port, atOnce))
      await devices.leave()
      const resumed = await measure(`TLS reconnect${suffix}`, count, () => devices.connect(port, atOnce))
      await devices.leave()
      if (resumed < count) throw new Error(`only ${resumed} of ${count} TLS sessions were resumed`)
    }
  }

const peers = ["mosquitto-nodelay", "flashmq"]

export const mqttCases = {
  mqtt: { protocol: "mqtt", peers, prepare: anonymous },
  secrets: { protocol: "mqtt", prepare: withSecrets },
  tls: { protocol: "mqtt", peers, isTls: true, prepare: overTls("") },
  "tls-certificates": {
    protocol: "mqtt",
    isTls: true,
    asksCertificate: true,
    prepare: overTls(" with a client certificate", { hasCertificate: true })
  }
}
