/**
 * Exchanges of AMQP clients, and where each leads.
 */
import type { AmqpExchangeSummary } from "@effectmq/schemas/admin/Amqp"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { RouteLink } from "../details.js"
import { short } from "../text.js"
import { actionsColumn, ChoiceField, Form, InputField, ItemHead, More, NameLink, SearchTable, useSearch } from "../ui.js"
import { Bindings } from "./Bindings.js"
import { Publish } from "./Publish.js"
import { tableOf } from "./table.js"

const One = ({ name }: { readonly name: string }) => (
  <>
    <ItemHead place="exchanges" all="All exchanges" name={name}>
      <RouteLink to={["amqp", name]} />
    </ItemHead>
    <Publish exchange={name} />
    <Bindings source={name} />
  </>
)

const List = () => {
  const search = useSearch()
  const exchanges = useLive<ReadonlyArray<AmqpExchangeSummary>>(["amqp", "exchanges"], search.query)
  return (
    <>
      <SearchTable<AmqpExchangeSummary>
        label="Exchanges"
        search={search}
        list={exchanges}
        id={(exchange) => exchange.name}
        none="No exchanges found."
        columns={[
          {
            head: "Exchange",
            cell: (each) => (each.name === "" ? "(default)" : <NameLink place="exchanges" name={each.name} />)
          },
          { head: "Type", cell: (each) => each.type },
          { head: "Durable", cell: (each) => (each.durable ? "yes" : "no") },
          actionsColumn((each) =>
            each.name === "" || each.name.startsWith("amq.") ? null : (
              <Delete
                path={["amqp", "exchanges", each.name]}
                question={`Delete the exchange ${short(each.name)}? Its bindings are deleted too, and publishing to it will fail.`}
                done={exchanges.reload}
              />
            )
          )
        ]}
      />
      <More label="New exchange">
        <Form
          label="Create exchange"
          send={async (field) => {
            const body = { type: field("type"), arguments: tableOf(field("arguments")) }
            await call(["amqp", "exchanges", field("name")], { method: "PUT", body })
            exchanges.reload()
          }}
        >
          <InputField label="Name" name="name" required maxLength={255} autocomplete="off" />
          <ChoiceField label="Type" name="type" choices={["direct", "fanout", "topic", "headers"]} />
          <InputField label="Arguments (JSON)" name="arguments" autocomplete="off" />
        </Form>
      </More>
    </>
  )
}

export const Exchanges = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <One name={item} />)
