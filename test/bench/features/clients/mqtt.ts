/**
 * MQTT publishers and subscribers. Their packets are built before anything is timed.
 */
import { once } from "node:events"
import { createConnection } from "node:net"
import type { Duplex } from "node:stream"
import { connect as connectTls } from "node:tls"
import { generate, type IPublishPacket, type QoS } from "mqtt-packet"
import { createWebSocketStream, WebSocket } from "ws"
import { certFile, keyFile } from "../../peers.mjs"
import { range } from "../../scale/tasks.mjs"
import { MqttClient } from "../../size/MqttClient.mjs"
import { type Bench, type Setup, unique } from "../Bench.ts"
import type { Step } from "../Case.ts"
import { Arrivals, flow, inRotation } from "../flows.ts"
import { jsonReadings, type Payloads } from "../readings.ts"

export interface Login {
  readonly clientId?: string
  readonly version?: 4 | 5
  readonly isPersistent?: boolean
  readonly username?: string
  readonly password?: string
  readonly willTopic?: string
  readonly transport?: "tls" | "ws" | "quic"
  /** The TCP port, if it is not that of the first node. */
  readonly port?: number
  readonly qos?: QoS
}

export interface Publishing extends Login {
  readonly topicCount?: number
  readonly burst?: number
  readonly retain?: boolean
  readonly payloads?: Payloads
  readonly properties?: NonNullable<IPublishPacket["properties"]>
}

export const allTransports: Setup = {
  settings: () => ({
    "mqtt.tls.certFile": certFile,
    "mqtt.tls.keyFile": keyFile,
    "mqtt.tls.port": 0,
    "mqtt.ws.enabled": true,
    "mqtt.ws.port": 0,
    "mqtt.quic.enabled": true,
    "mqtt.quic.port": 0
  })
}

const host = "127.0.0.1"

const dial = async (bench: Bench, { port = bench.node.mqtt, transport }: Login): Promise<Duplex> => {
  if (transport === undefined) return createConnection({ host, port, noDelay: true })
  const ownPort = await bench.port(`mqtt.${transport}`)
  if (transport === "quic") return (await import("./dialQuic.mjs")).dialQuic(ownPort)
  if (transport === "tls") return connectTls({ host, port: ownPort, rejectUnauthorized: false, ecdhCurve: "X25519" }).setNoDelay()
  const socket = new WebSocket(`ws://${host}:${ownPort}/mqtt`, "mqtt", { perMessageDeflate: false })
  await once(socket, "open")
  return createWebSocketStream(socket)
}

/** The caller closes the client. Messages that wait in its session go to `arrivals`. */
export const connectMqtt = async (bench: Bench, login: Login = {}, arrivals?: Arrivals): Promise<MqttClient> => {
  const { clientId = unique("client"), isPersistent = false, password, username, version = 4, willTopic } = login
  const client = new MqttClient(await dial(bench, login))
  client.onMessages = arrivals?.add
  await client.ask(
    generate({
      cmd: "connect",
      protocolVersion: version,
      clientId,
      clean: !isPersistent,
      ...(username !== undefined && { username, password: Buffer.from(password ?? "") }),
      ...(willTopic !== undefined && { will: { topic: willTopic, payload: Buffer.from("offline"), qos: 1, retain: true } })
    })
  )
  return client
}

/** A client that lasts until the case ends. */
export const openMqtt = async (bench: Bench, login: Login = {}, arrivals?: Arrivals): Promise<MqttClient> => {
  const client = await connectMqtt(bench, login, arrivals)
  bench.onClose(() => client.socket.destroy())
  client.socket.on("close", () => arrivals?.fail(new Error("the broker has closed a subscriber's connection")))
  return client
}

export const subscribe = async (client: MqttClient, filter: string, { qos = 1, version = 4 }: Login = {}): Promise<void> => {
  const packet = generate(
    { cmd: "subscribe", messageId: 1, subscriptions: [{ topic: filter, qos }] },
    { protocolVersion: version }
  )
  const granted = await client.ask(packet)
  if (granted[granted.length - 1] > 2) throw new Error(`the subscription to ${filter} was refused`)
}

export const unsubscribe = (client: MqttClient, filter: string): Promise<unknown> =>
  client.ask(generate({ cmd: "unsubscribe", messageId: 1, unsubscriptions: [filter] }))

export const mqttSubscriber = async (bench: Bench, filter: string, login: Login = {}, arrivals = new Arrivals()) => {
  await subscribe(await openMqtt(bench, login, arrivals), filter, login)
  return arrivals
}

/** A step publishes one burst, and waits for its acknowledgements. The bursts rotate through `topicCount` topics. */
export const mqttPublisher = async (
  bench: Bench,
  topicOf: (index: number) => string,
  options: Publishing = {}
): Promise<Step> => {
  const {
    burst = 200,
    payloads = jsonReadings(),
    properties = {},
    qos = 1,
    retain = false,
    topicCount = 1,
    version = 4
  } = options
  const client = await openMqtt(bench, options)
  const bodies = range(burst).map(payloads)
  const packetOf = (index: number) => {
    const [topic, at] = [topicOf(index % topicCount), index % burst]
    const fields = { topic, payload: bodies[at], qos, retain, dup: false, messageId: at + 1, properties }
    return generate({ cmd: "publish", ...fields }, { protocolVersion: version })
  }
  const burstOf = (number: number) => Buffer.concat(range(burst).map((at) => packetOf(number * burst + at)))
  const nextBurst = inRotation(range(Math.ceil(topicCount / burst)).map(burstOf))
  return async () => {
    if (qos === 0) client.socket.write(nextBurst())
    else await client.ask(nextBurst(), burst)
    return burst
  }
}

export const usualDeviceCount = 2000

/** Publishes the readings of many devices below `site`, as a gateway does. */
export const gateway = (bench: Bench, site: string, options: Publishing = {}): Promise<Step> =>
  mqttPublisher(bench, (index) => `${site}/device-${index}/telemetry`, { topicCount: usualDeviceCount, ...options })

/** From one publisher to one subscriber with a wildcard. The options of the publisher are those of the subscriber too, unless it has its own. */
export const mqttPair = async (bench: Bench, publishing: Publishing = {}, subscribing: Login = publishing): Promise<Step> => {
  const site = unique("site")
  return flow(await gateway(bench, site, { topicCount: 1, ...publishing }), await mqttSubscriber(bench, `${site}/#`, subscribing))
}
