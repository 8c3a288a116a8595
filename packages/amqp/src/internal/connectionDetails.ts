/**
 * A connection of 0.9.1 with its channels and consumers, for the admin API.
 */
import type { AmqpChannelSummary, AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"
import { tableToJson } from "../codec/JsonTable.js"
import type { Channel } from "../connection/Channel.js"
import type { FieldTable } from "../codec/FieldTable.js"
import type { Connection } from "@effectmq/network/Connection"

const channelSummary = (channel: Channel): AmqpChannelSummary => ({
  number: channel.id,
  confirms: channel.confirms !== undefined,
  transactional: channel.transaction !== undefined,
  prefetch: channel.prefetch,
  prefetchShared: channel.prefetchShared,
  unacknowledged: channel.unacked.size,
  consumers: Array.from(channel.consumersByTag.values(), ({ noAck, options, queue, tag }) => ({
    tag,
    queue: queue.name,
    acknowledges: !noAck,
    exclusive: options?.exclusive ?? false,
    prefetch: options?.prefetch ?? 0,
    priority: options?.priority ?? 0
  }))
})

interface DescribedConnection {
  readonly output: Connection
  readonly channelMax: number
  readonly frameMax: number
  readonly clientProperties: FieldTable
  readonly channels: Iterable<Channel>
}

export const connectionDetails = (connection: DescribedConnection): AmqpConnectionDetails => ({
  protocol: "AMQP 0-9-1",
  port: connection.output.remotePort,
  localPort: connection.output.localPort,
  transport: connection.output.transport,
  channelMax: connection.channelMax,
  frameMax: connection.frameMax,
  properties: tableToJson(connection.clientProperties),
  channels: Array.from(connection.channels, channelSummary)
})
