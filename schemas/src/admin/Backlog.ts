/**
 * `GET /api/v1/backlog` (`limit`): where most messages wait for somebody to take them, of all protocols.
 */
import * as Schema from "effect/Schema"

export const BacklogEntry = Schema.Struct({
  /** An MQTT session, a queue of AMQP, or a consumer group of Kafka or RocketMQ. */
  kind: Schema.Literals(["session", "queue", "group", "rocketmq-group"]),
  name: Schema.String,
  messages: Schema.Number
})
export type BacklogEntry = typeof BacklogEntry.Type

/** The most first. */
export const Backlog = Schema.Array(BacklogEntry)
