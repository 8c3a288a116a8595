/**
 * Bridges to another MQTT broker at QoS 1, both ways on one connection.
 *
 * Invariants
 * - What comes in is acknowledged once it is stored here. Meanwhile the other broker keeps it in the bridge's persistent session.
 * - What came in is not sent back, and with MQTT 5 what was sent does not come back.
 * - The other broker can publish only below the filters that were subscribed.
 */
import { isUtf8 } from "node:buffer"
import { matchesFilter, topicNameError } from "@effectmq/messaging/topics/core/TopicFilter"
import { headerText, mqttHeaders, propertiesOfHeaders } from "@effectmq/messaging/messages/MessageHeaders"
import { payloadBytesMax } from "@effectmq/messaging/limits/payloadBytesMax"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { headerName } from "@effectmq/schemas/record/Headers"
import { agreedNowMs, postponedMs } from "@effectmq/runtime/clock/NodeClock"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import * as Effect from "effect/Effect"
import { connect, type IClientPublishOptions, type IConnackPacket, type IPublishPacket, type MqttClient, type Packet } from "mqtt"
import {
  attempt,
  Backpressure,
  type Batch,
  type Connector,
  type LogRecord,
  type Objection,
  Outage,
  type Outcomes,
  Refusal
} from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import type { Placement } from "../Placement.js"
import { InboundWindow, windowMessagesMax } from "./InboundWindow.js"
import { limitPackets, mqttLength } from "./limitPackets.js"
import { Link } from "../Link.js"

interface Connection {
  readonly client: MqttClient
  readonly offers: NonNullable<IConnackPacket["properties"]>
}

/** Topic name invalid, not authorized, payload format invalid, and the server's own reasons [MQTT5 3.4.2.1]. */
const rejecting: ReadonlySet<unknown> = new Set([0x83, 0x87, 0x90, 0x99])
/** A packet has room for the largest payload that can be stored here, with its topic and properties. */
const packetBytesMax = payloadBytesMax + 1024 * 1024
const sessionSeconds = 7 * 24 * 3600
const topicLimits = { lengthMax: 65_535, levelsMax: 128 }
const empty = Buffer.alloc(0)
/** A broker may close the connection at these, and Mosquitto does [MQTT5 1.5.4]. */
const disallowed = /[\p{Cc}\p{Noncharacter_Code_Point}]/u

const headerOf = ({ headers }: LogRecord, wanted: string) => headers.find(({ name }) => name === wanted)?.value?.toString()

const propertiesOf = ({ headers, value = empty }: LogRecord): IClientPublishOptions["properties"] => {
  const {
    contentType,
    correlationData,
    payloadFormat,
    responseTopic,
    userProperties = []
  } = propertiesOfHeaders(headers, value) ?? {}
  const valuesByName: Record<string, Array<string>> = Object.create(null)
  for (const [name, text] of userProperties) (valuesByName[name] ??= []).push(text)
  return {
    ...(contentType !== undefined && { contentType }),
    ...(responseTopic !== undefined && { responseTopic }),
    ...(correlationData !== undefined && { correlationData: Buffer.from(correlationData) }),
    ...(payloadFormat === 1 && { payloadFormatIndicator: true }),
    ...(userProperties.length > 0 && { userProperties: valuesByName })
  }
}

const hasDisallowed = (topic: string, properties: IClientPublishOptions["properties"]): boolean => {
  const { contentType = "", responseTopic = "", userProperties = {} } = properties ?? {}
  return [topic, contentType, responseTopic, ...Object.entries(userProperties).flat(2)].some((text) => disallowed.test(text))
}

const tooLargeReason = "too large for the other broker"
/** MQTT.js does not send a packet or a field that is too large once it is encoded. Its error has no code. */
const tooLarge = /^Publish refused: .*(?:Maximum Packet Size|must not exceed)/

/** The other broker's reason string can quote the message. */
const objectionOf = ({ message }: Error, { properties, reasonCode }: Extract<Packet, { cmd: "puback" }>): Objection => {
  const summary = `the other broker refused it: ${message}`
  const detail = properties?.reasonString === undefined ? undefined : `${summary}: ${properties.reasonString}`
  return rejecting.has(reasonCode) ? new Refusal(summary, detail) : new Backpressure(summary, 0, detail)
}

const headersOf = ({ properties = {} }: IPublishPacket, payload: Buffer) =>
  mqttHeaders({
    ...properties,
    payloadFormat: properties.payloadFormatIndicator === true && isUtf8(payload) ? 1 : undefined,
    userProperties: Object.entries(properties.userProperties ?? {}).flatMap(([name, values]) =>
      [values].flat().map((value) => [name, value] as const)
    )
  })

const acknowledgedLater = new Error("the bridge acknowledges the message once it is stored")

/**
 * MQTT.js reads the next packet only after `handleMessage` has called back, and then acknowledges at once unless it is given an error.
 * So the bridge calls back with an error, and writes each PUBACK itself. Those four bytes are the same in both versions [MQTT5 3.4.2.1].
 */
const receiveInWindow = (
  client: MqttClient,
  receive: (packet: IPublishPacket) => Promise<void>,
  broken: (error: unknown) => void,
  memory: Allowance
): void => {
  const window = new InboundWindow(broken, memory)
  client.handleMessage = (packet, done) => {
    const { messageId = 0, payload, qos } = packet
    // The bridge subscribes with QoS 1, so only a faulty broker sends QoS 2.
    if (qos === 2) return void receive(packet).then(() => done(), broken)
    const acknowledge = () => {
      if (qos === 1 && client.stream.writable) client.stream.write(Buffer.of(0x40, 2, messageId >> 8, messageId & 0xff))
    }
    window.add(packet.length ?? payload.length, receive(packet), acknowledge, () =>
      done(qos === 1 ? acknowledgedLater : undefined)
    )
  }
}

export const mqttBridge = (job: Job, options: OptionsOf<"mqtt">, { groupId, isHome }: Placement) =>
  Effect.gen(function* () {
    const { clientId = `effectmq-${job.name}-${job.settings.run}`, localPrefix = "", remotePrefix = "", subscribe = [] } = options
    const isVersion5 = options.version !== "3.1.1"
    const { tally } = job

    const receive = async (packet: IPublishPacket): Promise<void> => {
      if (!subscribe.some((filter) => matchesFilter(filter, packet.topic))) return
      const topic = localPrefix + packet.topic
      const value = Buffer.from(packet.payload)
      const headers = headersOf(packet, value)
      const content = { payload: value, headers, isDurable: packet.qos > 0 }
      const failure = await job.publish({ to: "mqtt", topic, retain: packet.retain }, content)
      if (failure?.code === "unavailable") throw new Outage(failure.reason)
      tally.received++
      if (failure === undefined) tally.sent++
      else await job.reject({ key: Buffer.from(topic), value, headers }, packet.topic, failure.reason)
    }

    const link = yield* Link.make<Connection>((broken) => {
      const url = new URL(options.url)
      const [username, password] = [url.username, url.password].map(decodeURIComponent)
      url.username = url.password = ""
      const client = connect(url.href, {
        ...(username !== "" && { username }),
        ...(password !== "" && { password }),
        clientId: isHome ? clientId : `${clientId}-${groupId}`,
        protocolVersion: isVersion5 ? 5 : 4,
        clean: !isHome,
        ...(isVersion5 && isHome && { properties: { sessionExpiryInterval: sessionSeconds, receiveMaximum: windowMessagesMax } }),
        keepalive: 30,
        connectTimeout: 15_000,
        reconnectPeriod: 0,
        resubscribe: false,
        wsOptions: { maxPayload: 2 * packetBytesMax }
      })
      // The limit is not sent as Maximum Packet Size, because the other broker would then discard larger messages [MQTT-3.1.2-25].
      limitPackets(client.stream, mqttLength, packetBytesMax, broken)
      receiveInWindow(client, receive, broken, job.host.budget.of.bridgeWindow)
      client.on("error", broken).on("close", () => broken("the other broker closed the connection"))
      // It subscribes before it sends: else its own retained messages would come back with the subscription.
      const ready = new Promise<IConnackPacket>((resolve) => client.once("connect", resolve)).then(
        async ({ properties: offers = {} }): Promise<Connection> => {
          const wanted = { qos: 1, ...(isVersion5 && { nl: true, rap: true, rh: 1 }) } as const
          const granted = isHome ? await client.subscribeAsync([...subscribe], wanted) : []
          const refused = granted.find(({ qos }) => qos >= 0x80)
          if (refused !== undefined) throw new Outage(`the other broker refused the subscription to ${refused.topic}`)
          return { client, offers }
        }
      )
      return { ready, close: () => void client.end(true) }
    })

    const isBound = options.filter !== undefined || options.topic !== undefined
    const topicOf = ({ key, topic }: LogRecord): string => remotePrefix + ((isBound ? undefined : headerText(key)) || topic)

    /** The records that were published and got no answer. */
    const unanswered = new WeakSet<LogRecord>()

    const sendOne = async ({ client, offers }: Connection, record: LogRecord): Promise<Objection | "skipped"> => {
      const expiresAtMs = Number(headerOf(record, headerName.expiry) ?? Number.NaN)
      if (
        headerOf(record, headerName.publisher) === job.sender.clientId ||
        expiresAtMs + postponedMs(record.timestampMs) <= agreedNowMs()
      )
        return "skipped"
      const { headers, value = empty } = record
      const topic = topicOf(record)
      const problem = topicNameError(topic, topicLimits)
      if (problem !== undefined) return new Refusal("the topic is not valid", `the topic is not valid: ${problem}`)
      const bytes = headers.reduce((sum, { name, value }) => sum + name.length + (value?.length ?? 0) + 5, value.length + 32)
      if (bytes + Buffer.byteLength(topic) > (offers.maximumPacketSize ?? 2 ** 28)) return new Refusal(tooLargeReason)
      const retain = headerOf(record, headerName.retain) === "1" && offers.retainAvailable !== false
      const messageExpiryInterval = Math.min(
        Math.ceil((expiresAtMs + postponedMs(record.timestampMs) - agreedNowMs()) / 1000),
        2 ** 32 - 1
      )
      const properties = { ...propertiesOf(record), ...(messageExpiryInterval > 0 && { messageExpiryInterval }) }
      if (unanswered.has(record) && hasDisallowed(topic, isVersion5 ? properties : undefined)) {
        return new Refusal("the other broker did not take it, and its topic or properties have a control character")
      }
      unanswered.add(record)
      return new Promise((resolve, reject) => {
        client.publish(topic, value, { qos: 1, retain, ...(isVersion5 && { properties }) }, (error, packet) => {
          if (!error || packet?.cmd === "puback") unanswered.delete(record)
          if (!error) return resolve(undefined)
          if (packet?.cmd !== "puback") return tooLarge.test(error.message) ? resolve(new Refusal(tooLargeReason)) : reject(error)
          resolve(objectionOf(error, packet))
        })
      })
    }

    /** For each topic, the first record that the other broker has refused for now. */
    const deferred = new WeakSet<LogRecord>()

    const send = async (connection: Connection, { records }: Batch, outcomes: Outcomes): Promise<Objection> => {
      /** A record that was accepted after an earlier one of its topic was deferred is sent again, so that the last value wins. */
      const classify = async (record: LogRecord, earlier: Promise<Outage | undefined> | undefined) => {
        const [result, earlierOutage] = await Promise.all([sendOne(connection, record), earlier])
        if (result instanceof Refusal) outcomes.refused(record, result)
        else if (result === "skipped") outcomes.skipped([record])
        else if (earlierOutage === undefined && result === undefined) outcomes.stored([record])
        else if (earlierOutage === undefined) deferred.add(record)
        return earlierOutage ?? (result instanceof Outage ? result : undefined)
      }
      const lastByTopic = new Map<string, Promise<Outage | undefined>>()
      const heldTopics = new Set<string>()
      for (const record of records.slice(0, connection.offers.receiveMaximum ?? 100)) {
        const topic = topicOf(record)
        if (heldTopics.has(topic)) continue
        // The later records wait for a deferred one. Otherwise each of its attempts could repeat them.
        if (deferred.has(record)) heldTopics.add(topic)
        lastByTopic.set(topic, classify(record, lastByTopic.get(topic)))
      }
      return (await Promise.all(lastByTopic.values())).find((outage) => outage !== undefined)
    }

    const listen = (working: () => void): Promise<never> => {
      working()
      return new Promise(() => {})
    }

    const connector: Connector = {
      sink: {
        recordsMax: 200,
        bytesMax: 1024 * 1024,
        // The window is the connection's, so partitions take turns.
        inTurn: inTurns(1),
        send: (batch, outcomes) => attempt(() => link.use((connection) => send(connection, batch, outcomes)))
      },
      feed: (working) => attempt(() => link.use(() => listen(working), 0))
    }
    return connector
  })
