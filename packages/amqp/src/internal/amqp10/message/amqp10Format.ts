/**
 * AMQP 1.0 as a format of the messages in queues.
 */
import { isUtf8 } from "node:buffer"
import { packedMessage } from "@effectmq/queues/QueueMessage"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"
import { framedMessage } from "../../../AmqpMessage.js"
import { readProperties, writeProperties } from "../../../codec/ContentHeader.js"
import type { AmqpFormat } from "../../AmqpFormat.js"
import { dataMark, isEncodedBody, isTextMark, readSections, writeSections } from "../codec/Sections.js"
import { nil } from "../codec/Value.js"
import { propertiesOfSections } from "./propertiesOfSections.js"
import { withChanges, withHeaderFields } from "./sectionsOfProperties.js"

export const amqp10Format: AmqpFormat = {
  to091: (message) => {
    const { body, exchange, expirationMs, persistent, priority, publishedAtMs, routingKey } = message
    const sections = readSections(message.properties)
    const properties = writeProperties(propertiesOfSections(body.length === 0 ? { ...sections, mark: dataMark } : sections))
    return framedMessage(exchange, routingKey, properties, body, { persistent, priority, expirationMs, publishedAtMs })
  },

  withHeaders: (message, headers, dropsExpiration) => {
    const sections = withHeaderFields(readSections(message.properties), headers)
    const header = dropsExpiration ? sections.header.map((field, at) => (at === 2 ? nil : field)) : sections.header
    return writeSections({ ...sections, header })
  },

  changed: (message, { body, exchange, properties, routingKey }) => {
    const { expirationMs, persistent, priority, publishedAtMs } = message
    const before = readSections(message.properties)
    const sections = withChanges(before, propertiesOfSections(before), readProperties(properties))
    const { mark } = sections
    const fits = mark === 0 ? body.length === 0 || isEncodedBody(body, 0, body.length) : !isTextMark(mark) || isUtf8(body)
    const facts = { persistent, priority, expirationMs, publishedAtMs, format: messageFormat.amqp10 }
    return packedMessage(exchange, routingKey, writeSections({ ...sections, mark: fits ? mark : dataMark }), [body], facts)
  }
}
