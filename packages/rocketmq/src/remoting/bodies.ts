/**
 * The JSON bodies of requests.
 */
import { NumberText, nullAsDefault } from "@effectmq/schemas/json/fields"
import { exceededJsonLimit } from "@effectmq/schemas/limits/JsonLimits"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { Capacities } from "../broker/Capacities.js"
import { refuse } from "../core/Refusal.js"

/** These limits leave room for so many subscriptions, for each of which the Java client writes about ten values. */
const usual = { subscriptions: 10_000, bytesMax: 4 * 1024 * 1024, valuesMax: 120_000 }
const depthMax = 16

const list = <A, I>(item: Schema.Codec<A, I>) => nullAsDefault(Schema.Array(item), [])

const reader = <A, I>(name: string, schema: Schema.Codec<A, I>) => {
  const decode = Schema.decodeUnknownResult(Schema.fromJsonString(schema))
  /** With `capacities`, the limits grow with the number of subscriptions that a client may have. */
  return (body: Buffer, capacities?: Capacities): A => {
    const scale = Math.max(1, (capacities?.max("rocketmq.client.subscriptionsMax") ?? 0) / usual.subscriptions)
    const [bytesMax, valuesMax] = [Math.floor(scale * usual.bytesMax), Math.floor(scale * usual.valuesMax)]
    const advice = capacities === undefined ? "" : ": see rocketmq.client.subscriptionsMax"
    if (body.length > bytesMax) refuse("invalid", `the body of ${name} has more than ${bytesMax} bytes${advice}`)
    const text = body.toString()
    const exceeded = exceededJsonLimit(text, { valuesMax, depthMax })
    if (exceeded !== undefined) refuse("invalid", `the body of ${name} ${exceeded}${advice}`)
    return Result.getOrElse(decode(text), () => refuse("invalid", `the body of ${name} is malformed`))
  }
}

const Subscription = Schema.Struct({
  topic: Schema.String,
  subString: nullAsDefault(Schema.String, "*"),
  expressionType: nullAsDefault(Schema.String, "TAG"),
  /** The C++ client sends it as text. */
  subVersion: nullAsDefault(Schema.Union([Schema.Number, NumberText]), 0)
})

const readAnyHeartbeat = reader(
  "a heartbeat",
  Schema.Struct({
    clientID: Schema.NonEmptyString,
    producerDataSet: list(Schema.Struct({ groupName: Schema.String })),
    consumerDataSet: list(
      Schema.Struct({
        groupName: Schema.String,
        // Some clients send numbers.
        consumeType: Schema.optional(Schema.Unknown),
        messageModel: Schema.optional(Schema.Unknown),
        subscriptionDataSet: list(Subscription)
      })
    )
  })
)

/** The connection reads a heartbeat for its client id, and then its handler reads it. */
const heartbeatsByBody = new WeakMap<Buffer, ReturnType<typeof readAnyHeartbeat>>()

export const readHeartbeat = (body: Buffer, capacities: Capacities): ReturnType<typeof readAnyHeartbeat> => {
  const heartbeat = heartbeatsByBody.get(body) ?? readAnyHeartbeat(body, capacities)
  capacities.check("rocketmq.client.groupsMax", heartbeat.consumerDataSet.length, "groups of a client")
  heartbeatsByBody.set(body, heartbeat)
  return heartbeat
}

export const readClientCheck = reader("a check", Schema.Struct({ subscriptionData: Subscription }))

export const readGroupConfig = reader(
  "a group",
  Schema.Struct({
    groupName: Schema.String,
    consumeEnable: nullAsDefault(Schema.Boolean, true),
    consumeMessageOrderly: nullAsDefault(Schema.Boolean, false),
    retryMaxTimes: nullAsDefault(Schema.Int, 16)
  })
)

export const readLocks = reader(
  "a lock",
  Schema.Struct({
    consumerGroup: Schema.String,
    clientId: Schema.String.check(Schema.isMaxLength(1024)),
    mqSet: list(Schema.Struct({ topic: Schema.String, brokerName: Schema.String, queueId: Schema.Int }))
  })
)
