/**
 * Consumer groups of Kafka clients: how far each is behind.
 */
import { assignmentText, groupPartitions, type PartitionRow } from "@effectmq/schemas/admin/groupPartitions"
import type { GroupMember, GroupSummary, GroupView } from "@effectmq/schemas/admin/Groups"
import { ResetOffsets } from "../ResetOffsets.js"
import { SaveCsv } from "../SaveCsv.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { Figures } from "../details.js"
import { number, short, shortList } from "../text.js"
import {
  actionsColumn,
  Ago,
  CutAt,
  ItemHead,
  Name,
  NameLink,
  pageOf,
  pageSize,
  Problem,
  SearchTable,
  Table,
  TextLine,
  useSearch
} from "../ui.js"

const lagOf = ({ lag, unavailable }: GroupSummary): string => `${number(lag)}${unavailable ? " or more" : ""}`

const orDash = (value: number | undefined): string => (value === undefined ? "–" : number(value))

const Summary = ({ group }: { readonly group: GroupView }) => (
  <Figures
    of={[
      ["State", group.state],
      ["Total lag", lagOf(group)],
      ["Members", number(group.members)],
      ["Type", group.type],
      ["Assignor", <Name key="assignor" text={group.protocol ?? ""} />],
      [group.type === "classic" ? "Generation" : "Epoch", number(group.generation)]
    ]}
  />
)

const One = ({ name }: { readonly name: string }) => {
  const group = useLive<GroupView>(["groups", name])
  const head = <ItemHead place="groups" all="All groups" name={name} />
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
      <Problem
        of={group.data?.unavailable?.map((each) => `${each.topic} ${each.partition} is unavailable: ${each.reason}.`).join(" ")}
      />
      {group.data && <Summary group={group.data} />}
      <Table<PartitionRow>
        label="Partitions"
        items={group.data && groupPartitions(group.data)}
        id={(each) => `${each.topic} ${each.partition}`}
        none={group.data?.unavailable ? "All partitions are unavailable." : "No committed offsets."}
        columns={[
          { head: "Topic", cell: (each) => <NameLink place="topics" name={each.topic} /> },
          { head: "Partition", cell: (each) => each.partition, right: true },
          { head: "Offset", cell: ({ progress }) => orDash(progress?.offset), right: true },
          { head: "End offset", cell: ({ progress }) => orDash(progress?.endOffset), right: true },
          { head: "Lag", cell: ({ progress }) => orDash(progress?.lag), right: true },
          { head: "Committed", cell: ({ progress }) => (progress ? <Ago ms={progress.committedAtMs} /> : "–") },
          { head: "Assigned to", cell: ({ members }) => <Name text={shortList(members.map(({ clientId }) => clientId))} /> }
        ]}
      />
      <h2>Members</h2>
      <Table<GroupMember>
        label="Members"
        items={group.data?.memberList}
        id={(each) => each.memberId}
        none="No members."
        columns={[
          { head: "Member", cell: (each) => <Name text={each.memberId} /> },
          { head: "Client id", cell: (each) => <Name text={each.clientId} /> },
          { head: "Address", cell: (each) => each.address },
          { head: "Assigned partitions", cell: (each) => <TextLine text={assignmentText(each)} /> }
        ]}
      />
      {group.data && (
        <ResetOffsets
          group={["groups", name]}
          topics={group.data.partitions.map(({ topic }) => topic)}
          hasMembers={group.data.members > 0}
          done={group.reload}
        />
      )}
    </>
  )
}

const List = () => {
  const search = useSearch()
  const groups = useLive<ReadonlyArray<GroupSummary>>(["groups"], search.query)
  return (
    <SearchTable<GroupSummary>
      label="Consumer groups"
      search={search}
      list={groups}
      id={(group) => group.group}
      none="No groups found."
      columns={[
        { head: "Group", cell: (each) => <NameLink place="groups" name={each.group} /> },
        { head: "Type", cell: (each) => each.type },
        { head: "State", cell: (each) => each.state },
        { head: "Members", cell: (each) => each.members, right: true },
        { head: "Lag", cell: lagOf, right: true },
        actionsColumn((each) => (
          <Delete
            path={["groups", each.group]}
            question={`Delete the group ${short(each.group)}? Its committed offsets are deleted.`}
            done={groups.reload}
          />
        ))
      ]}
    >
      <SaveCsv
        name="groups.csv"
        heads={["group", "state", "members", "lag"]}
        rows={pageOf(groups.data)?.map((each) => [each.group, each.state, each.members, each.unavailable ? "" : each.lag])}
      />
    </SearchTable>
  )
}

/** The groups that have committed offsets in a topic. */
export const GroupsOfTopic = ({ topic }: { readonly topic: string }) => {
  const groups = useLive<ReadonlyArray<GroupSummary>>(["groups"], { topic, limit: pageSize })
  if (groups.error !== undefined) return <Problem of={groups} />
  return (
    <>
      <Table<GroupSummary>
        label="Consumer groups"
        items={groups.data}
        id={(each) => each.group}
        none="No Kafka consumer group has offsets in this topic."
        columns={[
          { head: "Group", cell: (each) => <NameLink place="groups" name={each.group} /> },
          { head: "State", cell: (each) => each.state },
          { head: "Members", cell: (each) => each.members, right: true },
          { head: "Lag in all its topics", cell: lagOf, right: true }
        ]}
      />
      <CutAt limit={pageSize} of={groups.data} />
    </>
  )
}

export const Groups = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <One name={item} />)
