/**
 * Takes the events of the exchange `amq.rabbitmq.event`.
 */
export interface EventSink {
  /** The name in events of a connection to this node. It is the one of RabbitMQ's HTTP API. */
  connectionName(
    connection: { readonly id: number; readonly remoteAddress: string; readonly remotePort: number },
    formerId?: string
  ): string
  /** `headers` are JSON values, and undefined ones are left out. It never publishes before it returns. */
  publish(routingKey: string, headers: Readonly<Record<string, unknown>>): void
}

export const eventExchange = {
  name: "amq.rabbitmq.event",
  type: "topic",
  durable: true,
  autoDelete: false,
  internal: true,
  arguments: new Map()
} as const
