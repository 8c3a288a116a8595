/**
 * RocketMQ's clients, and its consumer groups with their lag.
 */
import type { RocketMqGroupView } from "@effectmq/schemas/admin/RocketMq"
import { call } from "../api.js"
import { Act } from "../ask.js"
import { ConnectedClients } from "../ConnectedClients.js"
import { useLive } from "../live.js"
import { number, short } from "../text.js"
import { Field, Form, ItemHead, Name, NameLink, Problem, Table } from "../ui.js"

const place = "rocketmq-groups"

const One = ({ name }: { readonly name: string }) => {
  const group = useLive<RocketMqGroupView>([place, name])
  return (
    <>
      <ItemHead place={place} all="All groups" name={name} />
      <Problem of={group} />
      <Table<RocketMqGroupView["queues"][number]>
        label="Queues"
        items={group.data?.queues}
        id={(each) => `${each.topic} ${each.partition}`}
        none="It has no offsets."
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
      {group.data?.members.length === 0 ? (
        <>
          <h2>Reset offsets</h2>
          <Form
            label="Reset"
            send={async (field) => {
              const to = field("to")
              await call([place, name, "reset"], { method: "POST", body: { to: /^\d+$/.test(to) ? Number(to) : to } })
              group.reload()
            }}
          >
            <Field label="earliest, latest or an offset">
              <input name="to" required pattern="earliest|latest|\d{1,15}" />
            </Field>
          </Form>
        </>
      ) : null}
    </>
  )
}

const List = () => {
  const groups = useLive<ReadonlyArray<RocketMqGroupView>>([place])
  return (
    <>
      <Problem of={groups} />
      <Table<RocketMqGroupView>
        label="Consumer groups"
        items={groups.data}
        id={(each) => each.group}
        none="No groups found."
        columns={[
          { head: "Group", cell: (each) => <NameLink place={place} name={each.group} /> },
          { head: "Ordered", cell: (each) => (each.ordered ? "yes" : "no") },
          { head: "Retries", cell: (each) => each.retriesMax, right: true },
          { head: "Members", cell: (each) => each.members.length, right: true },
          { head: "Lag", cell: (each) => number(each.lag), right: true },
          {
            head: "Actions",
            unseen: true,
            cell: (each) => (
              <Act
                label="Delete"
                question={`Delete the group ${short(each.group)}? Its offsets are deleted.`}
                act={() => call([place, each.group], { method: "DELETE" })}
                done={groups.reload}
              />
            )
          }
        ]}
      />
    </>
  )
}

export const RocketMqGroups = ({ item }: { readonly item: string }) => {
  const status = useLive<{ readonly listeners: ReadonlyArray<{ readonly name: string }> }>(["status"])
  if (status.data === undefined) return <Problem of={status} />
  if (!status.data.listeners.some(({ name }) => name.startsWith("rocketmq."))) {
    return (
      <p>
        This node does not serve RocketMQ. Start it with <code>rocketmq.enabled=true</code>.
      </p>
    )
  }
  return item === "" ? <List /> : <One name={item} />
}

export const RocketMqClients = ({ item }: { readonly item: string }) => <ConnectedClients protocol="rocketmq" sought={item} />
