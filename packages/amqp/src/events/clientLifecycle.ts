/**
 * Counts the connections, channels and consumers of both versions of AMQP, holds them to their user's limits, and publishes their events.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import type { ConsumeOptions } from "@effectmq/queues/Queue"
import type { ConnectionContext, OpenedHost } from "../connections/ConnectionContext.js"

interface Client {
  readonly context: ConnectionContext
  readonly output: Connection
  readonly opened?: OpenedHost | undefined
  readonly clientId: string
  readonly formerId?: string | undefined
  readonly username: string | undefined
}

const publish = (client: Client, routingKey: string, headersOf: (connectionName: string) => object): void => {
  const { context, opened, output, username } = client
  const common = { vhost: opened?.host.name, user_who_performed_action: username }
  context.events?.publish(routingKey, { ...headersOf(context.events.connectionName(output, client.formerId)), ...common })
}

const connectionHeaders = ({ clientId, opened, output, username }: Client, name: string) => ({
  name,
  user: username,
  user_provided_name: clientId,
  auth_mechanism: opened?.mechanism,
  peer_host: output.remoteAddress,
  peer_port: output.remotePort,
  port: output.localPort,
  ssl: output.transport === "tls" || output.transport === "wss",
  type: "network"
})

/** After `opened` is set. */
export const connectionOpened = (client: Client, protocol: "AMQP 0-9-1" | "AMQP 1-0"): void => {
  client.context.counters.connectionsOpened++
  const headersOf = (name: string) => ({ ...connectionHeaders(client, name), protocol })
  publish(client, "user.authentication.success", (name) => ({ ...headersOf(name), connection_name: name, name: client.username }))
  publish(client, "connection.created", headersOf)
}

export const loginRefused = (client: Client, mechanism: string): void => {
  client.context.counters.loginsRefused++
  publish(client, "user.authentication.failure", (name) => ({
    ...connectionHeaders(client, name),
    auth_mechanism: mechanism,
    connection_name: name,
    name: client.username
  }))
}

/** Deletes its exclusive queues and ends its login. Its channels have ended, and `opened` is still set if it ever was. */
export const connectionEnded = (client: Client): void => {
  const { context, opened } = client
  if (opened === undefined) return
  opened.host.release(client)
  opened.left()
  context.counters.connectionsClosed++
  publish(client, "connection.closed", (name) => connectionHeaders(client, name))
}

const channelHeaders = (client: Client, number: number) => (connection: string) => ({
  name: `${connection} (${number})`,
  connection,
  number,
  user: client.username
})

/** Also for a session of AMQP 1.0. @throws AmqpError 530 where the user may have no further one */
export const channelOpened = (client: Client, number: number): void => {
  client.opened?.usage?.addChannel()
  client.context.counters.channels++
  client.context.counters.channelsOpened++
  publish(client, "channel.created", channelHeaders(client, number))
}

export const channelClosed = (client: Client, number: number): void => {
  client.opened?.usage?.removeChannel()
  client.context.counters.channels--
  publish(client, "channel.closed", channelHeaders(client, number))
}

interface EventConsumer {
  readonly channel: number
  readonly tag: string
  readonly queue: string
  readonly options: ConsumeOptions | undefined
}

export const consumerChanged = (client: Client, change: "created" | "deleted", consumer: EventConsumer): void =>
  publish(client, `consumer.${change}`, (connection) => ({
    channel: `${connection} (${consumer.channel})`,
    consumer_tag: consumer.tag,
    queue: consumer.queue,
    ack_required: consumer.options?.noAck !== true,
    exclusive: consumer.options?.exclusive === true,
    prefetch_count: consumer.options?.prefetch ?? 0
  }))
