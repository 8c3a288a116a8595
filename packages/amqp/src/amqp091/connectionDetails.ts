/**
 * A connection of 0.9.1 with its channels and consumers, for the admin API.
 */
import type { AmqpChannelSummary, AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"
import { tableToJson } from "../codec/JsonTable.js"
import type { Channel } from "./Channel.js"
import type { OpenedHost } from "../connections/ConnectionContext.js"
import type { FieldTable } from "../codec/FieldTable.js"
import type { Connection } from "@effectmq/network/connections/Connection"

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
    priority: options?.priority ?? 0,
    timeoutMs: options?.timeoutMs ?? queue.settings.consumerTimeoutMs
  }))
})

interface Connected {
  readonly output: Connection
  readonly opened: Pick<OpenedHost, "mechanism"> | undefined
}

/** What both versions of AMQP have. */
export const socketDetails = ({ opened, output }: Connected) => ({
  port: output.remotePort,
  localPort: output.localPort,
  localAddress: output.localAddress,
  transport: output.transport,
  mechanism: opened?.mechanism,
  peerSubject: output.peerCertificate?.subject,
  traffic: { receivedBytes: output.receivedBytes, sentBytes: output.sentBytes }
})

interface DescribedConnection extends Connected {
  readonly channelMax: number
  readonly frameMax: number
  readonly clientProperties: FieldTable
  readonly channels: Iterable<Channel>
}

export const connectionDetails = (connection: DescribedConnection): AmqpConnectionDetails => ({
  protocol: "AMQP 0-9-1",
  ...socketDetails(connection),
  channelMax: connection.channelMax,
  frameMax: connection.frameMax,
  properties: tableToJson(connection.clientProperties),
  channels: Array.from(connection.channels, channelSummary)
})
