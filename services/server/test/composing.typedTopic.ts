/** The example of docs/reference/schemas.md. */
import * as TypedTopic from "@effectmq/registry/TypedTopic"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"

const Order = Schema.Struct({
  customer: Schema.String,
  cents: Schema.Int.check(Schema.isGreaterThan(0)),
  at: Schema.DateFromString
})

export const firstOrder = Effect.gen(function* () {
  const orders = yield* TypedTopic.open("orders", Order, { partitions: 3, key: (order) => order.customer })
  yield* orders.publish({ customer: "ann", cents: 1200, at: new Date() })
  return yield* orders.subscribe("billing").pipe(
    Stream.tap(({ ack, value }) => Effect.andThen(Effect.log(`${value.customer} owes ${value.cents}`), ack)),
    Stream.runHead
  )
})
