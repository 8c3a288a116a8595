/**
 * The clients of Kafka, AMQP and RocketMQ that are connected: who, from where, since when; and their connections ended.
 */
import type { ConnectionProtocol, ConnectionSummary, ConnectionList } from "@effectmq/schemas/admin/Connections"
import { useFilter } from "./address.js"
import { call } from "./api.js"
import { Act } from "./ask.js"
import { useLive } from "./live.js"
import { short } from "./text.js"
import { actionsColumn, Ago, InputField, Name, Problem, Table, useSettled } from "./ui.js"

const limit = 100

/** `sought`: what a search has found. `details`: the place that shows one connection, by its id. */
export const ConnectedClients = ({
  protocol,
  sought,
  details
}: {
  readonly protocol: ConnectionProtocol
  readonly sought: string
  readonly details?: string
}) => {
  const [text, setText] = useFilter("contains", sought)
  const connections = useLive<ConnectionList>(["connections"], { protocol, contains: useSettled(text), limit })
  return (
    <>
      <div class="row">
        <InputField
          label="Client id contains"
          type="search"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </div>
      <Problem of={connections} />
      <Table<ConnectionSummary>
        label="Connections"
        items={connections.data?.connections}
        id={(each) => each.id}
        none="No connections found."
        columns={[
          {
            head: "Client id",
            cell: (each) =>
              details === undefined ? (
                <Name text={each.clientId} />
              ) : (
                <a href={`#/${details}/${encodeURIComponent(each.id)}`}>
                  <Name text={each.clientId} />
                </a>
              )
          },
          { head: "User", cell: (each) => <Name text={each.user} /> },
          { head: "Address", cell: (each) => each.address },
          { head: "Connected", cell: (each) => <Ago ms={each.sinceMs} /> },
          actionsColumn((each) => (
            <Act
              label="Disconnect"
              question={`Disconnect ${short(each.clientId)}? It can reconnect.`}
              act={() => call(["connections", each.id], { method: "DELETE" })}
              done={connections.reload}
            />
          ))
        ]}
      />
      {connections.data?.more === true ? <p class="quiet">Showing the first {limit}. Search to narrow the list.</p> : null}
    </>
  )
}
