/**
 * The ways in which MQTT clients make a broker hold memory.
 */
import { once } from "node:events"
import { connect as connectTls } from "node:tls"
import type { IClientOptions, MqttClient } from "mqtt"
import { generate, parser } from "mqtt-packet"
import { expect } from "vitest"
import { type Cause, destroying, int32, range, receipts, silentConnections, simultaneousSenders } from "./Cause.js"
import type { World } from "./World.js"

const stalledSubscriber = async (world: World, filter: string, qos: 0 | 1 | 2, options?: IClientOptions): Promise<MqttClient> => {
  const client = await world.mqtt(options)
  await client.subscribeAsync(filter, { qos })
  client.stream.unpipe().pause()
  return client
}

const hangingUp = (clients: ReadonlyArray<MqttClient>) => destroying(clients.map(({ stream }) => stream))

const persistent = (clientId: string) => ({ clientId, clean: false, properties: { sessionExpiryInterval: 3600 } })

/** Connects again until the broker accepts the client, also after the broker has shed it. */
const comeBack = async (device: MqttClient): Promise<void> => {
  device.stream.destroy()
  if (device.connected) await once(device as never, "close")
  device.options.reconnectPeriod = 1000
  device.options.reconnectOnConnackError = true
  device.reconnect()
}

export const stalledCleanSessions: Cause = async (world) => {
  const topic = world.newName()
  const devices = await Promise.all(range(40).map((at) => stalledSubscriber(world, `${topic}/${at}`, 1)))
  const publisher = await world.mqtt()
  await world.flood((body, number) => publisher.publishAsync(`${topic}/${number % 40}`, body, { qos: 1 }))
  return hangingUp(devices)
}

/** With many devices, even one message in flight to each is more than fits. */
export const stalledPersistentSessions =
  (count: number, { crashes = false, isSecure = false, share = 1 } = {}): Cause =>
  async (world) => {
    const topic = world.newName()
    const optionsOf = (at: number) => ({ ...persistent(topic + at), ...(isSecure && world.overTls) })
    const devices = await Promise.all(range(count).map((at) => stalledSubscriber(world, `${topic}/${at}`, 1, optionsOf(at))))
    const publisher = await world.mqtt()
    const publish = (body: Buffer, number: number) => publisher.publishAsync(`${topic}/${number % count}`, body, { qos: 1 })
    const acknowledged = await world.flood(publish, share)
    const received = receipts(world, acknowledged)
    if (crashes) await world.crash()
    return async () => {
      await Promise.all(devices.map((device) => comeBack(device.on("message", (_, body) => received.add(body)))))
      await received.all()
    }
  }

/** For a cause that sends no messages itself. A few acknowledged messages must outlast it. */
export const besideBacklog =
  (cause: Cause): Cause =>
  async (world) => {
    const drain = await stalledPersistentSessions(1, { share: 1 / 100 })(world)
    const removeCause = await cause(world)
    return () => removeCause().then(drain)
  }

export const stalledSharedSubscription: Cause = async (world) => {
  const topic = world.newName()
  const filter = `$share/workers/${topic}`
  const members = await Promise.all(range(40).map((at) => stalledSubscriber(world, filter, 1, persistent(topic + at))))
  const publisher = await world.mqtt()
  const received = receipts(world, await world.flood((body) => publisher.publishAsync(topic, body, { qos: 1 })))
  return async () => {
    await Promise.all(members.map((member) => comeBack(member.on("message", (_, body) => received.add(body)))))
    await received.all()
  }
}

export const stalledBroadcast: Cause = async (world) => {
  const topic = world.newName()
  const webSocket = { protocol: "ws", port: world.nodes[0].wsPort, path: "/mqtt" } as const
  const devices = await Promise.all(range(200).map((at) => stalledSubscriber(world, topic, 0, at % 4 === 0 ? webSocket : {})))
  const publisher = await world.mqtt()
  await world.flood((body) => publisher.publishAsync(topic, body, { qos: 1 }), 1 / 4)
  return hangingUp(devices)
}

export const retainedMessages: Cause = async (world) => {
  const [prefix, publisher] = [world.newName(), await world.mqtt()]
  const acknowledged = await world.flood((body, number) =>
    publisher.publishAsync(`${prefix}/${number}`, body, { qos: 1, retain: true })
  )
  await world.crash()
  return async () => {
    const [received, topics] = [receipts(world, acknowledged), new Set<string>()]
    const reader = (await world.mqtt()).on("message", (topic, body) => {
      topics.add(topic)
      received.add(body)
    })
    await reader.subscribeAsync(`${prefix}/#`, { qos: 1 })
    await received.all()
    reader.stream.destroy()
    const [cleaner, left] = [await world.mqtt(), [...topics]]
    while (left.length > 0)
      await Promise.all(left.splice(0, 500).map((topic) => cleaner.publishAsync(topic, "", { qos: 1, retain: true })))
  }
}

export const delayedMessages: Cause = async (world) => {
  const topic = world.newName()
  const [reader, publisher] = [await world.mqtt(persistent(topic)), await world.mqtt()]
  await reader.subscribeAsync(topic, { qos: 1 })
  const [dueAt, early] = [world.endOfFloodSeconds(), [] as Array<Buffer>]
  const delaySeconds = () => Math.max(1, dueAt - Math.floor(Date.now() / 1000))
  reader.on("message", (_, body) => early.push(Buffer.from(body.subarray(0, 4))))
  const acknowledged = await world.flood((body) =>
    publisher.publishAsync(`$delayed/${delaySeconds()}/${topic}`, body, { qos: 1 })
  )
  const received = receipts(world, acknowledged)
  reader.removeAllListeners("message").on("message", (_, body) => received.add(body))
  for (const body of early) received.add(body)
  return received.all
}

export const subscriptions: Cause = async (world) => {
  const prefix = world.newName()
  const devices = await Promise.all(range(100).map((at) => world.mqtt({ ...persistent(prefix + at), resubscribe: false })))
  const filling = "x".repeat(Math.min(world.messageBytes / 10, 4000))
  const filtersOf = (number: number) =>
    range(world.messageBytes / filling.length).map((at) => `${prefix}/${number}/${at}${filling}`)
  const acknowledged = await world.flood((_, number) => devices[number % 100].subscribeAsync(filtersOf(number), { qos: 1 }))
  await world.crash()
  return async () => {
    const last = acknowledged[acknowledged.length - 1]
    const device = await world.mqtt(persistent(prefix + (last % 100)))
    const arrival = once(device as never, "message")
    await device.publishAsync(filtersOf(last)[9], "kept", { qos: 1 })
    expect(String((await arrival)[1])).toBe("kept")
    for (const at of range(100)) await (await world.mqtt({ clientId: prefix + at })).endAsync()
  }
}

export const wills: Cause = (world) => {
  const will = { topic: world.newName(), payload: Buffer.alloc(Math.min(world.messageBytes, 65_535)), qos: 1 } as const
  const connect = generate({ cmd: "connect", clientId: "", keepalive: 0, will })
  return silentConnections(world, world.nodes[0].port, () => connect)
}

export const unfinishedPublishes: Cause = (world) => {
  const connect = generate({ cmd: "connect", clientId: "", keepalive: 0 })
  const payload = Buffer.alloc(world.unfinishedBytes)
  const publish = generate({ cmd: "publish", topic: "t", payload, qos: 0, dup: false, retain: false })
  const beginning = Buffer.concat([connect, publish.subarray(0, -1)])
  return silentConnections(world, world.nodes[0].port, () => beginning)
}

export const simultaneousPublishers =
  ({ isSecure = false } = {}): Cause =>
  (world) => {
    const [{ port, tlsPort }] = world.nodes
    const connect = () =>
      isSecure
        ? connectTls({ socket: world.socket(tlsPort), rejectUnauthorized: false }).on("error", () => {})
        : world.socket(port)
    const payload = Buffer.alloc(world.messageBytes)
    const publish = generate({ cmd: "publish", topic: "nobody", payload, qos: 0, dup: false, retain: false })
    return simultaneousSenders(
      world,
      connect,
      generate({ cmd: "connect", clientId: "", keepalive: 0 }),
      publish,
      isSecure ? 1000 : 2000
    )
  }

/** Returns a function that publishes with QoS 2 and waits for PUBREC. It never sends PUBREL, which MQTT 3.1.1 does not limit. */
const unreleasingPublisher = (world: World, clientId: string) => {
  const waitingByPacketId = new Map<number | undefined, (value: unknown) => void>()
  const packets = parser().on("packet", ({ messageId }) => waitingByPacketId.get(messageId)?.(undefined))
  const socket = world.socket(world.nodes[0].port).on("data", (chunk: Buffer) => packets.parse(chunk))
  socket.write(generate({ cmd: "connect", clientId, clean: false, keepalive: 0 }))
  return (topic: string, payload: Buffer) =>
    new Promise((resolve) => {
      const messageId = waitingByPacketId.size + 1
      waitingByPacketId.set(messageId, resolve)
      socket.write(generate({ cmd: "publish", topic, payload, messageId, qos: 2, dup: false, retain: false }))
    })
}

/** The payload is freed at PUBREC, so the topics are long instead. */
export const unreleasedPublishes: Cause = async (world) => {
  const prefix = world.newName()
  await world.admin("PUT", "config/mqtt.topicLengthMax", { value: 65_535 })
  const reader = await stalledSubscriber(world, `${prefix}/#`, 1, persistent(prefix))
  const [publishers, filling] = [range(20).map((at) => unreleasingPublisher(world, prefix + at)), "x".repeat(60_000)]
  const acknowledged = await world.repeat(100, Number.POSITIVE_INFINITY, async (number) => {
    await publishers[number % 20](`${prefix}/${number}/${filling}`, int32(number))
    return filling.length
  })
  const received = receipts(world, acknowledged)
  return async () => {
    for (const at of range(20)) await (await world.mqtt({ clientId: prefix + at })).endAsync()
    await comeBack(reader.on("message", (_, body) => received.add(body)))
    await received.all()
    await world.admin("DELETE", "config/mqtt.topicLengthMax")
  }
}
