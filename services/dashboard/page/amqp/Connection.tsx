/**
 * One AMQP connection with its channels and consumers.
 */
import type { AmqpChannelSummary, AmqpConnectionSummary } from "@effectmq/schemas/admin/AmqpDetails"
import { Figures, Pairs, pairsOf } from "../details.js"
import { useLive } from "../live.js"
import { number } from "../text.js"
import { Ago, ItemHead, Name, Problem, Table } from "../ui.js"
import { Consumers, prefetchOf } from "./Consumers.js"

export const Connection = ({ item: id }: { readonly item: string }) => {
  const asked = useLive<ReadonlyArray<AmqpConnectionSummary>>(["amqp-connections"], { id })
  const connection = asked.data?.[0]
  return (
    <>
      <ItemHead place="amqp-clients" all="All AMQP clients" name={connection?.clientId || id} />
      <Problem of={asked} />
      {connection === undefined ? (
        asked.data && <p class="quiet">This connection is closed.</p>
      ) : (
        <>
          <Figures
            of={[
              ["Protocol", connection.protocol],
              ["User", <Name key="user" text={connection.user} />],
              ["Address", `${connection.address}:${connection.port}`],
              ["Node", <Name key="node" text={connection.node} />],
              ["Connected", <Ago key="since" ms={connection.sinceMs} />]
            ]}
          />
          <h2>Channels</h2>
          <Table<AmqpChannelSummary>
            label="Channels"
            items={connection.channels}
            id={(each) => each.number}
            none="No channels."
            columns={[
              { head: "Channel", cell: (each) => each.number },
              { head: "Mode", cell: (each) => (each.transactional ? "transactions" : each.confirms ? "confirms" : "plain") },
              { head: "Prefetch", cell: (each) => prefetchOf(each.prefetch), right: true },
              { head: "Global prefetch", cell: (each) => prefetchOf(each.prefetchShared), right: true },
              { head: "Unacked", cell: (each) => number(each.unacknowledged), right: true },
              { head: "Consumers", cell: (each) => number(each.consumers.length), right: true }
            ]}
          />
          <Consumers of={[connection]} shows="queue" />
          <h2>Client properties</h2>
          <div class="card">
            <Pairs of={pairsOf(connection.properties)} />
          </div>
        </>
      )}
    </>
  )
}
