/**
 * What RabbitMQ writes into the headers of a message that left a queue without having been consumed, and when it may not come back.
 *
 * `x-death` is an array, the newest death first, with one table for each queue and reason:
 *
 *     count long | reason | queue | time (of the first) | exchange | routing-keys | original-expiration, where there was one
 *
 * `x-first-death-*` tell of the first, `x-last-death-*` of the last. A client can publish headers of these names too: they are believed
 * only where a queue of this broker wrote them (`AmqpMessage.hasDied`).
 */
import type { AmqpMessage } from "../messages/AmqpMessage.js"
import { readProperties } from "../codec/ContentHeader.js"
import { emptyTable, type Field, type FieldTable, long, text } from "../codec/FieldTable.js"
import type { Buried, Death, DeathReason } from "@effectmq/queues/messages/Death"
import { as091, propertiesWith, withHeaders } from "../messages/Formats.js"

const textsOf = (field: Field | undefined): ReadonlyArray<string> =>
  field?.type === "A" ? field.value.flatMap((one) => (one.type === "S" ? [one.value] : [])) : []

const textOf = (deathTable: FieldTable, name: string): string => {
  const field = deathTable.get(name)
  return field?.type === "S" ? field.value : ""
}

const deathTables = (headers: FieldTable): ReadonlyArray<FieldTable> => {
  const deaths = headers.get("x-death")
  return deaths?.type === "A" ? deaths.value.flatMap((one) => (one.type === "F" ? [one.value] : [])) : []
}

const firstDeath = (
  message: AmqpMessage,
  death: Death,
  keys: ReadonlyArray<string>,
  expiration: string | undefined
): FieldTable => {
  const fields = new Map<string, Field>([
    ["count", long(1)],
    ["reason", text(death.reason)],
    ["queue", text(death.queue)],
    ["time", { type: "T", value: Math.floor(death.timeMs / 1000) }],
    ["exchange", text(message.exchange)],
    ["routing-keys", { type: "A", value: keys.map(text) }]
  ])
  if (expiration !== undefined) fields.set("original-expiration", text(expiration))
  return fields
}

/** The message as it goes on to the exchange for dead letters. */
export const bury = (message: AmqpMessage, death: Death): Buried => {
  const properties = readProperties(as091(message).properties)
  const headers = properties.headers ?? emptyTable
  const changes = new Map<string, Field | undefined>()
  const keys = [message.routingKey, ...textsOf(headers.get("CC"))]
  const earlier = message.hasDied ? deathTables(headers) : []
  const isSame = (one: FieldTable) => textOf(one, "queue") === death.queue && textOf(one, "reason") === death.reason
  const known = earlier.find(isSame)
  const newest =
    known === undefined
      ? firstDeath(message, death, keys, properties.expiration)
      : new Map(known).set("count", long(Number(known.get("count")?.value ?? 0) + 1))
  const deaths = [newest, ...earlier.filter((one) => one !== known)]
  changes.set("x-death", { type: "A", value: deaths.map((value): Field => ({ type: "F", value })) })
  const facts: ReadonlyArray<readonly [string, string]> = [
    ["reason", death.reason],
    ["queue", death.queue],
    ["exchange", message.exchange]
  ]
  for (const [name, value] of facts) {
    if (earlier.length === 0) changes.set(`x-first-death-${name}`, text(value))
    changes.set(`x-last-death-${name}`, text(value))
  }
  if (death.routingKey !== undefined) changes.set("CC", undefined)
  const routingKeys = death.routingKey === undefined ? keys : [death.routingKey]
  const buried = message.withProperties(
    propertiesWith(message, changes, true),
    death.deadLetterExchange,
    routingKeys[0] as string,
    -1
  )
  buried.hasDied = true
  return {
    message: buried,
    routingKeys,
    deaths: deaths.map((one) => ({ queue: textOf(one, "queue"), reason: textOf(one, "reason") as DeathReason }))
  }
}

/** Where a dead letter died last, and how it had come there. undefined for any other message. */
export const lastDeathOf = (message: AmqpMessage) => {
  const [last] = message.hasDied ? deathTables(readProperties(as091(message).properties).headers ?? emptyTable) : []
  return (
    last && {
      queue: textOf(last, "queue"),
      exchange: textOf(last, "exchange"),
      routingKey: textsOf(last.get("routing-keys"))[0] ?? ""
    }
  )
}

/** The message with one more header. */
export const withHeader = (message: AmqpMessage, name: string, value: Field): AmqpMessage =>
  withHeaders(message, new Map([[name, value]]))
