/**
 * What tenants use in the whole cluster, beside their limits. A role that is limited to a tenant gets only that one from the API.
 */
import type { TenantUsage as Usage } from "@effectmq/schemas/admin/Tenants"
import { useLive } from "../live.js"
import { bytes, date, number } from "../text.js"
import { Name, Problem, State, Table } from "../ui.js"

const ofLimit = (used: number, max: number | undefined, format: (value: number) => string) => {
  if (max === undefined) return format(used)
  const text = `${format(used)} of ${format(max)}`
  return used >= max ? <State text={text} is="notable" /> : text
}

const figure = (head: string, cell: (usage: Usage) => ReturnType<typeof ofLimit>) => ({ head, cell, right: true })

const name = { head: "Tenant", cell: (each: Usage) => <Name text={each.tenant} /> }

const present = [
  name,
  figure("Connections", (each) => ofLimit(each.connections, each.limits.connectionsMax, number)),
  figure("Subscriptions", (each) => ofLimit(each.subscriptions, each.limits.subscriptionsMax, number)),
  figure("Messages per second", (each) =>
    ofLimit(each.publishMessagesPerSecond, each.limits.publishMessagesPerSecondMax, number)
  ),
  figure("Bytes per second", (each) => ofLimit(each.publishBytesPerSecond, each.limits.publishBytesPerSecondMax, bytes)),
  figure("Stored", (each) => ofLimit(each.storedBytes, each.limits.storedBytesMax, bytes)),
  figure("Message size", ({ limits }) =>
    limits.messageBytesMax === undefined ? "no limit" : `up to ${bytes(limits.messageBytesMax)}`
  )
]

const totals = [
  name,
  figure("Messages in", (each) => number(each.messagesIn)),
  figure("Bytes in", (each) => bytes(each.bytesIn)),
  figure("Messages out", (each) => number(each.messagesOut)),
  figure("Bytes out", (each) => bytes(each.bytesOut)),
  figure("Throttled", (each) => number(each.throttledPublishes)),
  figure("Refused", (each) => number(each.refusedPublishes + each.refusedConnections + each.refusedSubscriptions)),
  { head: "Since", cell: (each: Usage) => date(each.sinceMs) }
]

const rowsMax = 200

/** The tenants that publish most now, or else have published most. They keep their order, so that rows do not jump. */
const busiestOf = (all: ReadonlyArray<Usage>): ReadonlyArray<Usage> => {
  const ranked = all.toSorted((a, b) => b.publishMessagesPerSecond - a.publishMessagesPerSecond || b.messagesIn - a.messagesIn)
  const shown = new Set(ranked.slice(0, rowsMax))
  return all.filter((each) => shown.has(each))
}

export const TenantUsage = () => {
  const usage = useLive<ReadonlyArray<Usage>>(["usage"])
  const count = usage.data?.length ?? 0
  const shared = { items: usage.data && busiestOf(usage.data), id: (each: Usage) => each.tenant, none: "No tenants." }
  return (
    <>
      <Problem of={usage} />
      {count > rowsMax ? (
        <p class="quiet">
          These are the {rowsMax} busiest of {number(count)} tenants. <code>effectmq tenant usage</code> lists all.
        </p>
      ) : null}
      <h2>Present use</h2>
      <Table<Usage> label="Present use" columns={present} {...shared} />
      <h2>Totals</h2>
      <Table<Usage> label="Totals" columns={totals} {...shared} />
    </>
  )
}
