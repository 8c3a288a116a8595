/**
 * `effectmq pub`: publishes over MQTT.
 */
import process from "node:process"
import { createInterface } from "node:readline"
import { buffer } from "node:stream/consumers"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { IClientPublishOptions, MqttClient } from "mqtt"
import { type CliFailure, failed, usage } from "../CliFailure.js"
import * as Flags from "../options/Flags.js"
import { connect, mqttOptions, readBytes, rejected } from "../mqttClient/MqttClient.js"
import { mqttReason } from "../mqttClient/MqttReasons.js"
import { seconds } from "../options/UnitOptions.js"

type Properties = NonNullable<IClientPublishOptions["properties"]>

const propertyNames =
  "content-type, response-topic, correlation-data, message-expiry (a duration), payload-format (0 or 1) or user.NAME"

const expirySecondsMax = 0xffffffff

/** Properties from `name=value` texts; undefined for none. */
export const propertiesOf = (given: ReadonlyArray<string>): Effect.Effect<Properties | undefined, CliFailure> =>
  Effect.gen(function* () {
    const properties: Properties = {}
    const userProperties: Record<string, Array<string>> = {}
    for (const each of given) {
      const at = each.indexOf("=")
      if (at < 1) return yield* Effect.fail(usage(`--property ${each}: expected name=value`))
      const name = each.slice(0, at)
      const value = each.slice(at + 1)
      const expirySeconds = name === "message-expiry" ? (seconds.parse(value) ?? -1) : -1
      if (name.startsWith("user.")) {
        const list = (userProperties[name.slice(5)] ??= [])
        list.push(value)
      } else if (name === "content-type") properties.contentType = value
      else if (name === "response-topic") properties.responseTopic = value
      else if (name === "correlation-data") properties.correlationData = Buffer.from(value)
      else if (name === "payload-format" && (value === "0" || value === "1")) properties.payloadFormatIndicator = value === "1"
      else if (expirySeconds >= 0 && expirySeconds <= expirySecondsMax) properties.messageExpiryInterval = expirySeconds
      else return yield* Effect.fail(usage(`--property ${each}: expected ${propertyNames}`))
    }
    if (Object.keys(userProperties).length > 0) properties.userProperties = userProperties
    return Object.keys(properties).length === 0 ? undefined : properties
  })

/** The library does not send a message that the broker has announced it would refuse. Its error has no code. */
const reasonCodeByLimit = { "Maximum Packet Size": 149, "Retain Available": 154, "Maximum QoS": 155 }

const notPublished = (error: unknown): CliFailure => {
  const [, code] = Object.entries(reasonCodeByLimit).find(([limit]) => String(error).includes(limit)) ?? []
  return code === undefined ? rejected(error) : failed(`the broker does not take the message: ${mqttReason(code).words}`)
}

const publish = (client: MqttClient, topic: string, payload: string | Buffer, options: IClientPublishOptions) =>
  Effect.tryPromise({ try: () => client.publishAsync(topic, payload, options), catch: notPublished })

const notAuthorized = 135

/**
 * Fails when the broker refuses a message or ends the connection. The library's own error omits the broker's explanation, and after
 * a disconnect it would keep the messages for a reconnection that never comes.
 */
const refusal = (client: MqttClient) =>
  Effect.callback<never, CliFailure>((resume) => {
    const fail = (message: string) => resume(Effect.fail(failed(message)))
    const ended = (code: number, reasonString?: string) =>
      fail(`the connection ended before everything was published: ${mqttReason(code, reasonString).words}`)
    client.on("packetreceive", (packet) => {
      if (packet.cmd === "disconnect") ended(packet.reasonCode ?? 0, packet.properties?.reasonString)
      if (packet.cmd !== "puback" && packet.cmd !== "pubrec") return
      const { properties, reasonCode = 0 } = packet
      if (reasonCode < 0x80) return
      const hint =
        reasonCode === notAuthorized ? "\nTo see which rule applies, run effectmq acl try publish TOPIC --user NAME." : ""
      fail(`the broker refused the message: ${mqttReason(reasonCode, properties?.reasonString).words}${hint}`)
    })
    client.once("close", () => ended(0))
    if (!client.connected) ended(0)
  })

/** QoS 0 has no acknowledgement. A DISCONNECT that the messages have caused arrives before the response to this ping. */
const roundTrip = (client: MqttClient) =>
  Effect.callback<void>((resume) => {
    client.on("packetreceive", ({ cmd }) => {
      if (cmd === "pingresp") resume(Effect.void)
    })
    client.sendPing()
  })

// In Latin-1 each byte is one character, so lines in any encoding pass unchanged.
const standardInput: AsyncIterable<string> = {
  [Symbol.asyncIterator]: () =>
    createInterface({ input: process.stdin.setEncoding("latin1"), crlfDelay: Number.POSITIVE_INFINITY })[Symbol.asyncIterator]()
}

const lines = Stream.fromAsyncIterable(standardInput, (error) => failed(`standard input cannot be read: ${String(error)}`)).pipe(
  Stream.map((line) => Buffer.from(line, "latin1"))
)

const wholeInput = Effect.tryPromise({
  try: () => buffer(process.stdin),
  catch: (error) => failed(`standard input cannot be read: ${String(error)}`)
})

export const pub = Command.make(
  "pub",
  {
    topic: Flags.text("topic", "topic to publish to", "t"),
    message: Flags.optionalText(
      "message",
      "the payload; one of --message, --file, --lines and --stdin is required; default: none",
      "m"
    ),
    file: Flags.optionalText("file", "read the payload from this file; default: none", "f"),
    lines: Flags.flag("lines", "publish every line of standard input as a message of its own", "l"),
    stdin: Flags.flag("stdin", "publish all of standard input as one message", "s"),
    qos: Flags.integer("qos", "0, 1 or 2; the broker reports a refused message only at QoS 1 and 2", "q").pipe(
      Flag.withDefault(0)
    ),
    retain: Flags.flag("retain", "retain the message", "r"),
    property: Flags.repeatedText("property", `MQTT 5 property as name=value: ${propertyNames}`),
    ...mqttOptions
  },
  (options) =>
    Effect.gen(function* () {
      const { qos } = options
      if (qos !== 0 && qos !== 1 && qos !== 2) return yield* Effect.fail(usage(`--qos ${qos}: expected 0, 1 or 2`))
      if (/[+#]/.test(options.topic) || options.topic === "") {
        return yield* Effect.fail(usage(`--topic ${options.topic}: expected a topic without wildcards (+ and #)`))
      }
      const sources = [Option.isSome(options.message), Option.isSome(options.file), options.lines, options.stdin].filter(
        (given) => given
      )
      if (sources.length !== 1)
        return yield* Effect.fail(usage("exactly one of --message, --file, --lines and --stdin is required"))
      const properties = yield* propertiesOf(options.property)
      if (properties !== undefined && options.protocol !== "5") {
        return yield* Effect.fail(usage("--property needs --protocol 5"))
      }
      const payload = Option.isSome(options.file)
        ? yield* readBytes(options.file.value)
        : options.stdin
          ? yield* wholeInput
          : Option.getOrElse(options.message, () => "")
      const how: IClientPublishOptions = { qos, retain: options.retain, ...(properties === undefined ? {} : { properties }) }
      let bytesMax = Number.POSITIVE_INFINITY
      const client = yield* connect(options, {}, (unconnected) =>
        unconnected.once("connect", ({ properties }) => {
          bytesMax = properties?.maximumPacketSize ?? bytesMax
        })
      )
      // The broker would close the connection, perhaps before its reason can be read.
      const send = (message: string | Buffer) =>
        Buffer.byteLength(message) + Buffer.byteLength(options.topic) >= bytesMax
          ? Effect.fail(failed(`message too large: the broker's maximum packet size is ${bytesMax} bytes`))
          : publish(client, options.topic, message, how)
      const sendAll = options.lines ? Stream.runForEach(lines, send) : send(payload)
      yield* Effect.raceFirst(refusal(client), qos === 0 ? Effect.andThen(sendAll, roundTrip(client)) : sendAll)
    }).pipe(Effect.scoped)
).pipe(Command.withDescription("publish a message over MQTT"))
