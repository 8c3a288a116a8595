/**
 * The formats of messages that AMQP's queues hold. A message stays in the one it was published in, and is converted for a reader of another.
 */
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"
import type { AmqpMessage } from "./AmqpMessage.js"
import { readProperties, writeProperties } from "../codec/ContentHeader.js"
import type { AmqpFormat, HeaderFields } from "./AmqpFormat.js"
import { amqp10Format } from "./amqp10/amqp10Format.js"

const amqp091: AmqpFormat = {
  to091: (message) => message,
  changed: (_, view) => view,
  withHeaders: (message, changes, dropsExpiration) => {
    const properties = readProperties(message.properties)
    const headers = new Map(properties.headers)
    for (const [name, field] of changes) {
      if (field === undefined) headers.delete(name)
      else headers.set(name, field)
    }
    return writeProperties({ ...properties, headers, expiration: dropsExpiration ? undefined : properties.expiration })
  }
}

const formatsById: Readonly<Record<number, AmqpFormat | undefined>> = {
  [messageFormat.amqp091]: amqp091,
  [messageFormat.amqp10]: amqp10Format
}

const formatOf = ({ format }: AmqpMessage): AmqpFormat => {
  const known = formatsById[format]
  if (known === undefined) throw new Error(`a message of the unknown format ${format}`)
  return known
}

/** One message is often asked for several times in a row: by exchanges, and by the consumers of a fan-out. */
let last: { readonly given: AmqpMessage; readonly converted: AmqpMessage } | undefined

const forgetLast = (): void => {
  last = undefined
}

const convert = (message: AmqpMessage): AmqpMessage => {
  if (last?.given === message) return last.converted
  work.units += workUnits.rewrite + (message.sizeBytes >> 10)
  const converted = formatOf(message).to091(message)
  converted.hasDied = message.hasDied
  if (last === undefined) queueMicrotask(forgetLast)
  last = { given: message, converted }
  return converted
}

export const as091 = (message: AmqpMessage): AmqpMessage =>
  message.format === messageFormat.amqp091 ? message : convert(message)

export const changedLike = (message: AmqpMessage, view: AmqpMessage): AmqpMessage => formatOf(message).changed(message, view)

export const propertiesWith = (message: AmqpMessage, headers: HeaderFields, dropsExpiration: boolean): Buffer =>
  formatOf(message).withHeaders(message, headers, dropsExpiration)

/** In the format that it has. */
export const withHeaders = (message: AmqpMessage, headers: HeaderFields): AmqpMessage =>
  message.withProperties(propertiesWith(message, headers, false), message.exchange, message.routingKey)
