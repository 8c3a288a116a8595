/**
 * What AMQP's queues write into their messages, in RabbitMQ's words.
 */
import type { MessageFormats } from "@effectmq/queues/MessageFormats"
import { long } from "../codec/FieldTable.js"
import { bury } from "./Deaths.js"
import { streamMessageAt, streamWriter } from "./StreamMessage.js"
import { withHeaders } from "../messages/Formats.js"

export const queueFormats: MessageFormats = {
  bury,
  redelivered: (message, { deliveryCount, failures }) => {
    const headers = new Map([["x-acquired-count", long(deliveryCount)]])
    return withHeaders(message, failures === 0 ? headers : headers.set("x-delivery-count", long(failures)))
  },
  streamWriter,
  streamMessageAt
}
