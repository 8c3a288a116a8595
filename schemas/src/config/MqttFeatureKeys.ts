/**
 * Keys of what the broker offers beyond the MQTT specifications.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { flag, integer, list } from "./Key.js"

/** Rewrites the topics of publishes or the filters of subscriptions; the last rule whose source matches decides. */
export const RewriteRule = Schema.Struct({
  action: Schema.Literals(["publish", "subscribe", "all"]),
  /** Filter that the topic must match. */
  source: Schema.String.check(Schema.isMinLength(1)),
  /** Regular expression that it must match as well. */
  regex: Schema.String.check(
    Schema.isMinLength(1),
    Schema.makeFilter((pattern) => {
      try {
        new RegExp(pattern)
        return true
      } catch {
        return "no regular expression"
      }
    })
  ),
  /** The new topic; `$1` and so on are groups, `%c` the client id, `%u` the user. */
  dest: Schema.String.check(Schema.isMinLength(1)),
  /** Also for the records that Kafka clients append to a bound topic, on their way to subscribers. */
  records: Schema.optional(Schema.Boolean)
})
export type RewriteRule = typeof RewriteRule.Type

/** A subscription every client gets as it connects. */
export const AutomaticSubscription = Schema.Struct({
  /** `%c` is the client id, `%u` the user. */
  filter: Schema.String.check(Schema.isMinLength(1)),
  qos: Schema.Literals([0, 1, 2]).pipe(Schema.withDecodingDefaultType(Effect.succeed(0 as const))),
  noLocal: Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(false))),
  retainAsPublished: Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(false))),
  retainHandling: Schema.Literals([0, 1, 2]).pipe(Schema.withDecodingDefaultType(Effect.succeed(0 as const)))
})
export type AutomaticSubscription = typeof AutomaticSubscription.Type

export const mqttFeatureKeys = {
  "mqtt.rewrite": list(RewriteRule, {
    fallback: [],
    countMax: 1000,
    expected:
      'a list such as [{"action":"publish","source":"x/#","regex":"^x/(.+)$","dest":"y/$1"}]; action is publish, subscribe or all',
    doc: "Rewrite rules for the topics of publishes and the filters of subscriptions. The last rule whose source matches is applied."
  }),
  "mqtt.automaticSubscriptions": list(AutomaticSubscription, {
    fallback: [],
    countMax: 1000,
    expected: 'a list such as [{"filter":"inbox/%c","qos":1,"noLocal":false,"retainAsPublished":false,"retainHandling":0}]',
    doc: "Subscriptions that every client receives when it connects. `%c` stands for the client id, and `%u` for the user name."
  }),
  "mqtt.exclusive.enabled": flag({
    fallback: true,
    doc: "Whether clients can subscribe to `$exclusive/<filter>`, which only one client can hold at a time."
  }),
  "mqtt.delayed.enabled": flag({
    fallback: true,
    doc: "Whether a message published to `$delayed/<seconds>/<topic>` is delivered after that delay."
  }),
  "mqtt.delayed.secondsMax": integer({
    fallback: 42_949_670,
    min: 1,
    max: 4_294_967_295,
    unit: "seconds",
    doc: "Maximum delay of a delayed message."
  }),
  "mqtt.delayed.countMax": integer({
    fallback: 1_000_000,
    min: 1,
    max: 100_000_000,
    doc: "Maximum number of pending delayed messages."
  }),
  "mqtt.delayed.bytesMax": integer({
    fallback: 1024 * 1024 * 1024,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant",
    doc: "Maximum memory for delayed messages, including their topics and properties. Above this limit, further messages are refused."
  }),
  "mqtt.flapping.enabled": flag({
    fallback: false,
    doc: "Whether a client that reconnects too often is banned temporarily. Only accepted connections count."
  }),
  "mqtt.flapping.connectsMax": integer({
    fallback: 15,
    min: 1,
    max: 100_000,
    doc: "Maximum number of times that one client can connect within `mqtt.flapping.windowSeconds`."
  }),
  "mqtt.flapping.windowSeconds": integer({
    fallback: 60,
    min: 1,
    max: 86_400,
    unit: "seconds",
    doc: "Period over which a client's connections are counted."
  }),
  "mqtt.flapping.clientsMax": integer({
    fallback: 20_000,
    min: 1,
    max: 2_000_000,
    doc: "Maximum number of clients whose connections a node counts at a time. Above it, the earliest counts are forgotten with a warning. Set it to the number of clients that connect within `mqtt.flapping.windowSeconds`."
  }),
  "mqtt.flapping.banSeconds": integer({
    fallback: 300,
    min: 1,
    max: 31_536_000,
    unit: "seconds",
    doc: "How long a client that reconnects too often is banned."
  }),
  "mqtt.slowSubscribers.enabled": flag({ fallback: true, doc: "Whether slow subscribers are counted." }),
  "mqtt.slowSubscribers.thresholdMs": integer({
    fallback: 500,
    min: 1,
    max: 3_600_000,
    unit: "ms",
    doc: "Delivery time above which a delivery counts as slow."
  }),
  "mqtt.slowSubscribers.countMax": integer({
    fallback: 10,
    min: 1,
    max: 1000,
    doc: "Maximum number of entries in the list of the slowest subscribers."
  }),
  "mqtt.slowSubscribers.windowSeconds": integer({
    fallback: 300,
    min: 1,
    max: 86_400,
    unit: "seconds",
    doc: "A subscriber without a slow delivery for this long is removed from the list."
  })
}
