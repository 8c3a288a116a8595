/**
 * Finds the queues of a connection's first basic.publish or basic.consume, without carrying out the method.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { Queue } from "@effectmq/queues/Queue"
import { emptyTable } from "../../codec/FieldTable.js"
import { findRoute } from "../../routing/Route.js"
import type { Channel } from "../Channel.js"
import { frameExtraBytes, frameHeadBytes, FrameType } from "../codec/Frames.js"
import { readMethod } from "../codec/MethodCodec.js"
import { isPublish } from "../codec/PublishReader.js"
import { cleanName } from "../names.js"

/** Class 60, method 20. */
const consumeIds = (60 << 16) | 20

export const isPublishOrConsume = (bytes: Buffer, start: number, end: number): boolean =>
  end - start >= 4 && (isPublish(bytes, start) || bytes.readUInt32BE(start) === consumeIds)

/** Whether another basic.publish begins in `bytes` behind the frame whose payload ends at `end`. */
export const hasFurtherPublish = (bytes: Buffer, end: number): boolean => {
  for (let at = end + 1; at + frameHeadBytes + 4 <= bytes.length; at += bytes.readUInt32BE(at + 3) + frameExtraBytes)
    if (bytes[at] === FrameType.method && isPublish(bytes, at + frameHeadBytes)) return true
  return false
}

/** The result is empty if the route depends on more than the routing key. @throws BytesError */
export const firstQueues = ({ host, lastQueue }: Channel, bytes: Buffer, start: number, end: number): ReadonlyArray<Queue> => {
  const { topology } = host
  const method = readMethod(new ByteReader(bytes, start, end))
  if (method.name === "basic.consume") {
    const queue = topology.queue(cleanName(method.queue) || lastQueue)
    return queue === undefined ? [] : [queue]
  }
  if (method.name !== "basic.publish") return []
  const exchange = topology.exchange(method.exchange)
  if (exchange?.matcher.byKeyOnly !== true) return []
  const route = findRoute(topology, exchange, {
    routingKey: method.routingKey,
    headers: () => emptyTable,
    property: () => undefined
  })
  return route.isKept ? route.queues : []
}
