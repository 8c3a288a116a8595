/**
 * `effectmq queue show`: one AMQP queue with its settings, counts, bindings and consumers.
 */
import * as Command from "effect/cli/Command"
import type { AmqpConnectionSummary, AmqpQueueDetails } from "@effectmq/schemas/admin/AmqpDetails"
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { formatSize } from "@effectmq/schemas/config/Units"
import * as Effect from "effect/Effect"
import { adminOptions, call } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"
import { type Cell, json, line, record, table } from "../output/Output.js"

const name = Flags.argument("name", "name of the queue")

const tableText = (values: object): string | undefined =>
  Object.keys(values).length === 0 ? undefined : stringifyWithBigInts(values)

const fieldsOf = (queue: AmqpQueueDetails): ReadonlyArray<readonly [string, Cell]> => [
  ["name", queue.name],
  ["type", queue.kind],
  ["durable", queue.durable],
  ["exclusive", queue.exclusive],
  ["auto-delete", queue.autoDelete],
  ["available", queue.available],
  ["node", queue.node],
  ["replicas", queue.members?.map((node) => (queue.online?.includes(node) === false ? `${node} (offline)` : node)).join(", ")],
  ...(queue.topic === undefined ? [] : [["topic", queue.topic] as const]),
  ["arguments", tableText(queue.arguments)],
  ["policy", queue.policy],
  ["operator policy", queue.operatorPolicy],
  ["policy definition", tableText(queue.policyDefinition)],
  ["ready", queue.readyBytes === undefined ? undefined : `${queue.ready} (${formatSize(queue.readyBytes)})`],
  ["unacked", queue.unacknowledged],
  ["consumers", queue.consumers],
  [
    "since it was opened",
    Object.entries(queue.totals)
      .map(([event, count]) => `${count} ${event}`)
      .join(", ")
  ]
]

const consumersOf = (connections: ReadonlyArray<AmqpConnectionSummary>) =>
  connections.flatMap(({ address, channels, id: connection, user }) =>
    channels.flatMap(({ consumers, number: channel }) => consumers.map((one) => ({ ...one, connection, channel, user, address })))
  )

export const showQueue = Command.make("show", { name, ...adminOptions }, ({ name, ...target }) =>
  Effect.gen(function* () {
    const queue = yield* call(target, "GET /amqp/details/queues/:name", { params: { name } })
    const bound = yield* call(target, "GET /amqp/bindings", { query: { destination: name } })
    const bindings = bound.filter(({ destinationKind }) => destinationKind === "queue")
    const consumerList = consumersOf(yield* call(target, "GET /amqp-connections", { query: { queue: name } }))
    if (target.json) return yield* json({ ...queue, bindings, consumerList })
    yield* record(false, queue, fieldsOf(queue))
    const bindingRows = bindings.map((binding) => [binding.source, binding.routingKey, tableText(binding.arguments)])
    if (bindingRows.length > 0) yield* line(`\n${table(["bound to exchange", "key", "arguments"], bindingRows)}`)
    const consumerRows = consumerList.map((one) => [
      one.tag,
      one.connection,
      one.user,
      one.address,
      one.prefetch,
      one.acknowledges
    ])
    if (consumerRows.length > 0)
      yield* line(`\n${table(["consumer", "connection", "user", "address", "prefetch", "acks"], consumerRows)}`)
  })
).pipe(Command.withDescription("show a queue with its counts, policy, bindings and consumers"))
