/**
 * AMQP consumers, each with its channel and connection.
 */
import type { AmqpConnectionSummary } from "@effectmq/schemas/admin/AmqpDetails"
import { number } from "../text.js"
import { type Column, Name, NameLink, Table } from "../ui.js"

const shownMax = 200

export const prefetchOf = (prefetch: number): string => (prefetch === 0 ? "unlimited" : number(prefetch))

const rowsOf = (connections: ReadonlyArray<AmqpConnectionSummary>) =>
  connections.flatMap((connection) =>
    connection.channels.flatMap((channel) => channel.consumers.map((consumer) => ({ connection, channel, consumer })))
  )

type Row = ReturnType<typeof rowsOf>[number]

const ofQueue: Column<Row> = { head: "Queue", cell: ({ consumer }) => <NameLink place="queues" name={consumer.queue} /> }

const ofConnection: Column<Row> = {
  head: "Connection",
  cell: ({ connection: { address, clientId, id, port, user } }) => (
    <>
      <a href={`#/amqp-connection/${encodeURIComponent(id)}`}>
        <Name text={clientId || id} />
      </a>
      <div class="pair quiet">
        <Name text={`${user ?? "anonymous"} at ${address}:${port}`} />
      </div>
    </>
  )
}

/** `shows`: what the page does not say already. */
export const Consumers = ({
  of,
  shows
}: {
  readonly of: ReadonlyArray<AmqpConnectionSummary> | undefined
  readonly shows: "queue" | "connection"
}) => {
  const rows = of && rowsOf(of)
  return (
    <>
      <h2>Consumers</h2>
      <Table<Row>
        label="Consumers"
        items={rows?.slice(0, shownMax)}
        id={({ channel, connection, consumer }) => `${connection.id} ${channel.number} ${consumer.tag}`}
        none="No consumers."
        columns={[
          { head: "Consumer tag", cell: ({ consumer }) => <Name text={consumer.tag} /> },
          shows === "queue" ? ofQueue : ofConnection,
          { head: "Channel", cell: ({ channel }) => channel.number, right: true },
          { head: "Channel unacked", cell: ({ channel }) => number(channel.unacknowledged), right: true },
          { head: "Prefetch", cell: ({ consumer }) => prefetchOf(consumer.prefetch), right: true },
          { head: "Priority", cell: ({ consumer }) => consumer.priority, right: true },
          {
            head: "Mode",
            cell: ({ consumer }) => `${consumer.acknowledges ? "manual" : "auto"} ack${consumer.exclusive ? ", exclusive" : ""}`
          }
        ]}
      />
      {(rows?.length ?? 0) >= shownMax ? <p class="quiet">Showing the first {shownMax}.</p> : null}
    </>
  )
}
