/**
 * Exchanges of AMQP clients, and where each leads.
 */
import type { AmqpExchangeSummary } from "@effectmq/schemas/admin/Amqp"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { ask, askIfNeeded, Button } from "../ask.js"
import { RouteLink } from "../details.js"
import { short } from "../text.js"
import { actionsColumn, ChoiceField, Form, InputField, ItemHead, More, NameLink, Problem, SearchTable, useSearch } from "../ui.js"
import { Bindings } from "./Bindings.js"
import { missingExchangesIn, usesOfExchange } from "./exchangeUses.js"
import { Publish } from "./Publish.js"
import { tableOf } from "./table.js"

const One = ({ name }: { readonly name: string }) => {
  const exchange = useLive<AmqpExchangeSummary>(["amqp", "details", "exchanges", name])
  return (
    <>
      <ItemHead place="exchanges" all="All exchanges" name={name}>
        {exchange.data && <RouteLink to={["amqp", name]} />}
      </ItemHead>
      <Problem of={exchange} />
      {exchange.data && (
        <>
          <p class="quiet">
            Type {exchange.data.type}, {exchange.data.durable ? "durable" : "transient"}
          </p>
          <Publish exchange={name} />
          <Bindings source={name} />
        </>
      )}
    </>
  )
}

const deleteExchange = async (name: string, done: () => void) =>
  ask({
    label: "Delete",
    question: `Delete the exchange ${short(name)}? Its bindings are deleted too, and publishing to it will fail. ${(await usesOfExchange(name)) ?? ""}`,
    act: (query) => call(["amqp", "exchanges", name], { method: "DELETE", query }),
    done
  })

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
              <Button label="Delete" act={() => deleteExchange(each.name, exchanges.reload)} />
            )
          )
        ]}
      />
      <More label="New exchange">
        <Form
          label="Create exchange"
          send={async (field) => {
            const body = { type: field("type"), arguments: tableOf(field("arguments")) }
            const missing = await missingExchangesIn(body.arguments)
            return askIfNeeded({
              label: "Create exchange",
              question: missing && `Create the exchange ${short(field("name"))}? ${missing}`,
              act: () => call(["amqp", "exchanges", field("name")], { method: "PUT", body }),
              done: exchanges.reload
            })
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
