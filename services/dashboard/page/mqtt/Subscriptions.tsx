/**
 * The subscriptions of all MQTT sessions, or of one.
 */
import type { SubscriptionSummary } from "@effectmq/schemas/admin/Sessions"
import { useFilter } from "../address.js"
import { useLive } from "../live.js"
import { type Column, InputField, Name, NameLink, Problem, Table, useSettled } from "../ui.js"

const limit = 200

const optionsOf = ({ noLocal, retainAsPublished, subscriptionId }: SubscriptionSummary): string =>
  [noLocal && "no local", retainAsPublished && "retain as published", subscriptionId !== null && `id ${subscriptionId}`]
    .filter(Boolean)
    .join(", ")

const client: Column<SubscriptionSummary> = {
  head: "Client id",
  cell: (each) => <NameLink place="clients" name={each.clientId} />
}

export const SubscriptionTable = ({
  of,
  hasClients = false
}: {
  readonly of: ReadonlyArray<SubscriptionSummary> | undefined
  readonly hasClients?: boolean
}) => (
  <Table<SubscriptionSummary>
    label="Subscriptions"
    items={of}
    id={(each) => JSON.stringify([each.clientId, each.filter])}
    none="No subscriptions."
    columns={[
      { head: "Filter", cell: (each) => <Name text={each.filter} /> },
      ...(hasClients ? [client] : []),
      { head: "QoS", cell: (each) => each.qos, right: true },
      { head: "Options", cell: optionsOf }
    ]}
  />
)

export const Subscriptions = () => {
  const [text, setText] = useFilter("contains")
  const found = useLive<{ readonly subscriptions: ReadonlyArray<SubscriptionSummary>; readonly more: boolean }>(
    ["subscriptions"],
    {
      contains: useSettled(text) || undefined,
      limit
    }
  )
  return (
    <>
      <div class="row">
        <InputField
          label="Filter or client id contains"
          type="search"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <a class="apart" href="#/routes">
          Find the subscribers of a topic
        </a>
      </div>
      <Problem of={found} />
      <SubscriptionTable of={found.data?.subscriptions} hasClients />
      {found.data?.more === true ? <p class="quiet">Showing the first {limit}. Search to narrow the list.</p> : null}
    </>
  )
}
