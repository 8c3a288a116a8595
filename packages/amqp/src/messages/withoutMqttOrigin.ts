/**
 * Removes the headers of `mqttOriginHeader` from a message that an AMQP client has published, so that consumers can trust them.
 */
import type { AmqpMessage } from "./AmqpMessage.js"
import { withHeaders } from "./Formats.js"
import { mqttOriginHeader, mqttOriginPrefix } from "./PropertyHeaders.js"

const prefix = Buffer.from(mqttOriginPrefix)
const removals = new Map(Object.values(mqttOriginHeader).map((name) => [name, undefined]))

/** Both versions of AMQP write a header's name as plain bytes, so most messages need no decoding. */
const hasPrefix = ({ bytes, propertiesEnd, propertiesStart }: AmqpMessage): boolean => {
  for (let at = propertiesStart; at + prefix.length <= propertiesEnd; at++) {
    let matched = 0
    while (matched < prefix.length && bytes[at + matched] === prefix[matched]) matched++
    if (matched === prefix.length) return true
  }
  return false
}

export const withoutMqttOrigin = (message: AmqpMessage): AmqpMessage =>
  hasPrefix(message) ? withHeaders(message, removals) : message
