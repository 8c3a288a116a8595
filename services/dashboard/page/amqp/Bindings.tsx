/**
 * The bindings of a queue or of an exchange.
 */
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import type { AmqpBindingBody } from "@effectmq/schemas/admin/Amqp"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Act } from "../ask.js"
import { short } from "../text.js"
import { actionsColumn, ChoiceField, CutAt, Form, InputField, More, Name, NameLink, Problem, Table } from "../ui.js"
import { tableOf } from "./table.js"

const limit = 1000

const placeOf = ({ destinationKind }: AmqpBindingBody) => (destinationKind === "queue" ? "queues" : "exchanges")

export const Bindings = (end: { readonly source: string } | { readonly destination: string }) => {
  const bindings = useLive<ReadonlyArray<AmqpBindingBody>>(["amqp", "bindings"], { ...end, limit })
  const isSource = "source" in end
  return (
    <section aria-labelledby="bindings">
      <h2 id="bindings">Bindings</h2>
      <Problem of={bindings} />
      <Table<AmqpBindingBody>
        label="Bindings"
        items={bindings.data}
        id={(each) =>
          stringifyWithBigInts([each.source, each.destinationKind, each.destination, each.routingKey, each.arguments])
        }
        none="No bindings. The default exchange routes to every queue by name."
        columns={[
          isSource
            ? { head: "Destination", cell: (each) => <NameLink place={placeOf(each)} name={each.destination} /> }
            : { head: "Exchange", cell: (each) => <NameLink place="exchanges" name={each.source} /> },
          { head: "Routing key", cell: (each) => <Name text={each.routingKey} /> },
          {
            head: "Arguments",
            cell: (each) => <Name text={Object.keys(each.arguments).length === 0 ? "" : stringifyWithBigInts(each.arguments)} />
          },
          actionsColumn((each) => (
            <Act
              label="Unbind"
              question={`Remove the binding from ${short(each.source)} to ${short(each.destination)}?`}
              act={() => call(["amqp", "bindings", "delete"], { method: "POST", body: each })}
              done={bindings.reload}
            />
          ))
        ]}
      />
      <CutAt limit={limit} of={bindings.data} />
      <More label="New binding">
        <Form
          label="Bind"
          send={async (field) => {
            const other = field("other")
            const ends = isSource
              ? { source: end.source, destination: other, destinationKind: field("kind") }
              : { source: other, destination: end.destination }
            await call(["amqp", "bindings"], {
              method: "POST",
              body: { ...ends, routingKey: field("routingKey"), arguments: tableOf(field("arguments")) }
            })
            bindings.reload()
          }}
        >
          {isSource ? <ChoiceField label="To" name="kind" choices={["queue", "exchange"]} /> : null}
          <InputField label={isSource ? "Name" : "Exchange"} name="other" required autocomplete="off" />
          <InputField label="Routing key" name="routingKey" autocomplete="off" />
          <InputField label="Arguments (JSON)" name="arguments" placeholder='{"x-match":"all"}' autocomplete="off" />
        </Form>
      </More>
    </section>
  )
}

const listedMax = 10

/** The bindings of an exchange in a few lines, to compare with a message that matches none. */
export const BindingHints = ({ source }: { readonly source: string }) => {
  const bindings = useLive<ReadonlyArray<AmqpBindingBody>>(["amqp", "bindings"], { source, limit: listedMax }).data
  if (bindings === undefined) return null
  return (
    <section class="hints pair quiet" aria-label="Existing bindings">
      {bindings.length === 0 ? "The exchange has no bindings." : "The exchange has these bindings:"}
      {bindings.map((each, at) => (
        <div key={at}>
          <Name
            text={
              [each.routingKey, Object.keys(each.arguments).length > 0 && stringifyWithBigInts(each.arguments)]
                .filter(Boolean)
                .join(" ") || '""'
            }
          />{" "}
          to <NameLink place={placeOf(each)} name={each.destination} />
        </div>
      ))}
      <CutAt limit={listedMax} of={bindings} />
    </section>
  )
}
