/**
 * Bridges to another MQTT broker at QoS 1, both ways on one connection.
 *
 * Invariants
 * - What comes in is acknowledged once it is stored here. Meanwhile the other broker keeps it in the bridge's persistent session.
 * - What came in is not sent back, and with MQTT 5 what was sent does not come back.
 * - The other broker can publish only below the filters that were subscribed.
 */
import { isUtf8 } from "node:buffer"
import { matchesFilter, topicNameError } from "@effectmq/messaging/core/TopicFilter"
import { headerText, mqttHeaders, propertiesOfHeaders } from "@effectmq/messaging/MessageHeaders"
import { payloadBytesMax } from "@effectmq/messaging/publisher/BrokerPublisher"
import { inTurns } from "@effectmq/schemas/limits/FairQueue"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import { headerName } from "@effectmq/schemas/record/Headers"
import { agreedNowMs, postponedMs } from "@effectmq/schemas/time/NodeClock"
import * as Effect from "effect/Effect"
import { connect, type IClientPublishOptions, type IConnackPacket, type IPublishPacket, type MqttClient } from "mqtt"
import { attempt, type Batch, type Connector, type LogRecord, Outage, type Rejection } from "../Connector.js"
import type { Job } from "../Job.js"
import type { Placement } from "../serveGroup.js"
import { limitPackets, mqttLength } from "./limitPackets.js"
import { Link } from "./Link.js"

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

const headersOf = ({ properties = {} }: IPublishPacket, payload: Buffer) =>
  mqttHeaders({
    ...properties,
    payloadFormat: properties.payloadFormatIndicator === true && isUtf8(payload) ? 1 : undefined,
    userProperties: Object.entries(properties.userProperties ?? {}).flatMap(([name, values]) =>
      [values].flat().map((value) => [name, value] as const)
    )
  })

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
        ...(isVersion5 && isHome && { properties: { sessionExpiryInterval: sessionSeconds } }),
        keepalive: 30,
        connectTimeout: 15_000,
        reconnectPeriod: 0,
        resubscribe: false,
        wsOptions: { maxPayload: 2 * packetBytesMax }
      })
      // The limit is not sent as Maximum Packet Size, because the other broker would then discard larger messages [MQTT-3.1.2-25].
      limitPackets(client.stream, mqttLength, packetBytesMax, broken)
      client.handleMessage = (packet, acknowledge) => void receive(packet).then(() => acknowledge(), broken)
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

    const sendOne = async (
      { client, offers }: Connection,
      record: LogRecord,
      isRepeated: boolean
    ): Promise<ReadonlyArray<Rejection>> => {
      const expiresAtMs = Number(headerOf(record, headerName.expiry) ?? Number.NaN)
      if (
        headerOf(record, headerName.publisher) === job.sender.clientId ||
        expiresAtMs + postponedMs(record.timestampMs) <= agreedNowMs()
      )
        return []
      const { headers, key, value = empty } = record
      const isBound = options.filter !== undefined || options.topic !== undefined
      const topic = remotePrefix + ((isBound ? undefined : headerText(key)) || record.topic)
      const problem = topicNameError(topic, topicLimits)
      if (problem !== undefined) return [[record, `the topic is not valid: ${problem}`]]
      const bytes = headers.reduce((sum, { name, value }) => sum + name.length + (value?.length ?? 0) + 5, value.length + 32)
      if (bytes + Buffer.byteLength(topic) > (offers.maximumPacketSize ?? 2 ** 28))
        return [[record, "too large for the other broker"]]
      const retain = headerOf(record, headerName.retain) === "1" && offers.retainAvailable !== false
      const messageExpiryInterval = Math.min(
        Math.ceil((expiresAtMs + postponedMs(record.timestampMs) - agreedNowMs()) / 1000),
        2 ** 32 - 1
      )
      const properties = { ...propertiesOf(record), ...(messageExpiryInterval > 0 && { messageExpiryInterval }) }
      if (isRepeated && hasDisallowed(topic, isVersion5 ? properties : undefined)) {
        return [[record, "the other broker did not take it, and its topic or properties have a control character"]]
      }
      try {
        await client.publishAsync(topic, value, { qos: 1, retain, ...(isVersion5 && { properties }) })
        tally.sent++
        return []
      } catch (error) {
        if (!rejecting.has((error as { readonly code?: unknown }).code)) throw error
        return [[record, `the other broker refused it: ${(error as Error).message}`]]
      }
    }

    const begun = new WeakSet<Batch>()
    const send = async (connection: Connection, batch: Batch) => {
      const { records } = batch
      const isRepeated = begun.has(batch)
      begun.add(batch)
      const window = connection.offers.receiveMaximum ?? 100
      const rejections: Array<Rejection> = []
      for (let at = 0; at < records.length; at += window) {
        rejections.push(
          ...(await Promise.all(records.slice(at, at + window).map((record) => sendOne(connection, record, isRepeated)))).flat()
        )
      }
      return rejections
    }

    const listen = (working: () => void): Promise<never> => {
      working()
      return new Promise(() => {})
    }

    // The window is the connection's, so partitions take turns.
    const sending = inTurns(1)
    const connector: Connector = {
      sink: {
        recordsMax: 200,
        bytesMax: 1024 * 1024,
        send: (batch) => sending(attempt(() => link.use((connection) => send(connection, batch))))
      },
      feed: (working) => attempt(() => link.use(() => listen(working), 0))
    }
    return connector
  })
