/**
 * RocketMQ's clients, and its consumer groups with their lag.
 */
import type { RocketMqGroupView } from "@effectmq/schemas/admin/RocketMq"
import type { ComponentChildren } from "preact"
import { Delete } from "../ask.js"
import { ConnectedClients } from "../ConnectedClients.js"
import { useLive } from "../live.js"
import { ResetOffsets } from "../ResetOffsets.js"
import { number, short } from "../text.js"
import { actionsColumn, ItemHead, Name, NameLink, Problem, SearchTable, Table, useSearch } from "../ui.js"

const place = "rocketmq-groups"

const One = ({ name }: { readonly name: string }) => {
  const group = useLive<RocketMqGroupView>([place, name])
  const head = <ItemHead place={place} all="All groups" name={name} />
  if (group.data === undefined && group.error !== undefined)
    return (
      <>
        {head}
        <Problem of={group} />
      </>
    )
  return (
    <>
      {head}
      <Problem of={group} />
      <Table<RocketMqGroupView["queues"][number]>
        label="Queues"
        items={group.data?.queues}
        id={(each) => `${each.topic} ${each.partition}`}
        none="No committed offsets."
        columns={[
          { head: "Topic", cell: (each) => <NameLink place="topics" name={each.topic} /> },
          { head: "Queue", cell: (each) => each.partition, right: true },
          { head: "Offset", cell: (each) => number(each.offset), right: true },
          { head: "Lag", cell: (each) => (each.lag === null ? "unavailable" : number(each.lag)), right: true }
        ]}
      />
      <h2>Members</h2>
      <Table<RocketMqGroupView["members"][number]>
        label="Members"
        items={group.data?.members}
        id={(each) => `${each.clientId} ${each.address}`}
        none="No consumer is connected."
        columns={[
          { head: "Client id", cell: (each) => <Name text={each.clientId} /> },
          { head: "Address", cell: (each) => each.address }
        ]}
      />
      {group.data && (
        <ResetOffsets
          group={[place, name]}
          topics={group.data.queues.map(({ topic }) => topic)}
          hasMembers={group.data.members.length > 0}
          done={group.reload}
        />
      )}
    </>
  )
}

const List = () => {
  const search = useSearch()
  const groups = useLive<ReadonlyArray<RocketMqGroupView>>([place], search.query)
  return (
    <SearchTable<RocketMqGroupView>
      label="Consumer groups"
      search={search}
      list={groups}
      id={({ group }) => group}
      none="No groups found."
      columns={[
        { head: "Group", cell: (each) => <NameLink place={place} name={each.group} /> },
        { head: "Ordered", cell: (each) => (each.ordered ? "yes" : "no") },
        { head: "Retry limit", cell: (each) => each.retriesMax, right: true },
        { head: "Members", cell: (each) => each.members.length, right: true },
        {
          head: "Lag",
          cell: ({ lag, queues }) => `${number(lag)}${queues.some((queue) => queue.lag === null) ? " or more" : ""}`,
          right: true
        },
        actionsColumn((each) => (
          <Delete
            path={[place, each.group]}
            question={`Delete the group ${short(each.group)}? Its offsets are deleted.`}
            done={groups.reload}
          />
        ))
      ]}
    />
  )
}

/** By the route and not by this node's listeners: a node without protocols forwards it to a broker. */
const WhereServed = ({ children }: { readonly children: ComponentChildren }) =>
  useLive([place], { limit: 1 }).isMissing ? (
    <p>
      RocketMQ is turned off. Start the brokers with <code>rocketmq.enabled=true</code>.
    </p>
  ) : (
    children
  )

export const RocketMqGroups = ({ item }: { readonly item: string }) => (
  <WhereServed>{item === "" ? <List /> : <One name={item} />}</WhereServed>
)

export const RocketMqClients = ({ item }: { readonly item: string }) => (
  <WhereServed>
    <ConnectedClients protocol="rocketmq" sought={item} />
  </WhereServed>
)
