/**
 * A second declaration of an exchange or queue must ask for the same as the first, else 406.
 */
import { type FieldTable, sameField } from "../codec/FieldTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { QueueDefinition } from "./Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"

export const checkSameExchange = (host: string, known: ExchangeDeclaration, asked: ExchangeDeclaration): void => {
  const what = `exchange '${known.name}' in vhost '${host}'`
  checkEqual("type", what, asked.type, known.type)
  checkEqual("durable", what, asked.durable, known.durable)
  checkEqual("auto_delete", what, asked.autoDelete, known.autoDelete)
  checkEqual("internal", what, asked.internal, known.internal)
  checkArgument("alternate-exchange", what, asked.arguments, known.arguments)
}

export const checkSameQueue = (host: string, known: QueueDefinition, asked: QueueDefinition): void => {
  const what = `queue '${known.name}' in vhost '${host}'`
  checkEqual("durable", what, asked.durable, known.durable)
  checkEqual("auto_delete", what, asked.autoDelete, known.autoDelete)
  if (typeOf(asked) !== typeOf(known)) checkArgument("x-queue-type", what, asked.arguments, known.arguments)
  for (const name of comparedArguments) checkArgument(name, what, asked.arguments, known.arguments)
}

/** Only classic queues can be exclusive. */
export const checkExclusive = (queue: QueueDefinition): void => {
  const type = typeOf(queue)
  if (type === "classic") return
  throw new AmqpError(
    "preconditionFailed",
    `invalid property 'exclusive-owner' for queue '${queue.name}' of queue type ${String(type)}`
  )
}

/** Definitions files often name the type `classic`, and clients seldom do. */
export const typeOf = (queue: QueueDefinition) => queue.arguments.get("x-queue-type")?.value ?? "classic"

/** Others may differ: nobody acts on them. */
const comparedArguments = [
  "x-message-ttl",
  "x-expires",
  "x-max-length",
  "x-max-length-bytes",
  "x-overflow",
  "x-dead-letter-exchange",
  "x-dead-letter-routing-key",
  "x-dead-letter-strategy",
  "x-max-priority",
  "x-single-active-consumer",
  "x-delivery-limit",
  "x-delayed-retry-type",
  "x-delayed-retry-min",
  "x-delayed-retry-max",
  "x-consumer-timeout",
  "x-max-age",
  "x-stream-max-segment-size-bytes",
  "x-effectmq-engine"
]

const unequal = (argument: string, what: string, asked: string, known: string): AmqpError =>
  new AmqpError("preconditionFailed", `inequivalent arg '${argument}' for ${what}: received ${asked} but current is ${known}`)

const checkEqual = (argument: string, what: string, asked: string | boolean, known: string | boolean): void => {
  if (asked !== known) throw unequal(argument, what, `'${asked}'`, `'${known}'`)
}

const checkArgument = (name: string, what: string, asked: FieldTable, known: FieldTable): void => {
  const left = asked.get(name)
  const right = known.get(name)
  if (left === right || (left !== undefined && right !== undefined && sameField(left, right))) return
  const shown = (field: typeof left) =>
    field === undefined ? "none" : `the value '${String(field.value)}' of type '${field.type}'`
  throw unequal(name, what, shown(left), shown(right))
}
