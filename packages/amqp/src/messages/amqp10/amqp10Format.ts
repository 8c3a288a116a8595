/**
 * AMQP 1.0 as a format of the messages in queues.
 */
import { isUtf8 } from "node:buffer"
import { packedMessage } from "@effectmq/queues/messages/QueueMessage"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"
import { framedMessage } from "../AmqpMessage.js"
import { readProperties, writeProperties } from "../../codec/ContentHeader.js"
import type { AmqpFormat } from "../AmqpFormat.js"
import { splitDataSections } from "../../codec/amqp10/DataSections.js"
import { dataMark, isEncodedBody, isTextMark, readSections, type Sections, writeSections } from "../../codec/amqp10/Sections.js"
import { nil } from "../../codec/amqp10/Value.js"
import { propertiesOfSections } from "./propertiesOfSections.js"
import { withChanges, withHeaderFields } from "./sectionsOfProperties.js"

const joinedBodyOf = ({ isJoined, mark }: Sections, body: Buffer): Buffer | undefined =>
  isJoined === true && mark === 0 ? splitDataSections(body)?.joined : undefined

export const amqp10Format: AmqpFormat = {
  to091: (message) => {
    const { body, exchange, expirationMs, persistent, priority, publishedAtMs, routingKey } = message
    const sections = readSections(message.properties)
    const bare = sections.mark !== 0 || body.length === 0 ? body : joinedBodyOf(sections, body)
    const properties = writeProperties(propertiesOfSections(bare === undefined ? sections : { ...sections, mark: dataMark }))
    return framedMessage(exchange, routingKey, properties, bare ?? body, { persistent, priority, expirationMs, publishedAtMs })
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
    const facts = { persistent, priority, expirationMs, publishedAtMs, format: messageFormat.amqp10 }
    const packed = (bodyMark: number, stored: Buffer) =>
      packedMessage(exchange, routingKey, writeSections({ ...sections, mark: bodyMark }), [stored], facts)
    // The interceptor has seen several data sections as their joined bytes. They stay apart unless it has changed those bytes.
    const joined = joinedBodyOf(sections, message.body)
    if (joined !== undefined) return joined.equals(body) ? packed(mark, message.body) : packed(dataMark, body)
    const fits = mark === 0 ? body.length === 0 || isEncodedBody(body, 0, body.length) : !isTextMark(mark) || isUtf8(body)
    return packed(fits ? mark : dataMark, body)
  }
}
