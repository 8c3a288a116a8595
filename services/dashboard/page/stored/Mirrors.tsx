/**
 * Mirrors of other clusters with their lag; one of them with its topics and problems.
 */
import type { MirroredTopicView, MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { call } from "../api.js"
import { Act, Delete } from "../ask.js"
import { useLive } from "../live.js"
import { count, date, duration, number, visibleLines } from "../text.js"
import { actionsColumn, ItemHead, Name, NameLink, Problem, Table, TextLine } from "../ui.js"

const lagOf = (topics: ReadonlyArray<MirroredTopicView>): string =>
  topics.some(({ unknownPartitions }) => unknownPartitions > 0)
    ? "unknown"
    : number(topics.reduce((sum, { lag }) => sum + lag, 0))

const behindOf = (topics: ReadonlyArray<MirroredTopicView>): string =>
  duration(topics.reduce((most, { lagSeconds }) => Math.max(most, lagSeconds), 0))

const notesOf = ({ divergent, lastContactAtMs, losses, problem, skipped }: MirroredTopicView): string =>
  [
    problem,
    ...divergent.map(({ from, partition, to }) => `partition ${partition}: offsets ${from} to ${to - 1}`),
    skipped > 0 && `the source deleted ${count(skipped, "offset")} before they were copied`,
    losses.length > 0 && `${count(losses.length, "partition")} may lack records`,
    lastContactAtMs !== undefined && `last contact with the source: ${date(lastContactAtMs)}`
  ]
    .filter((note) => typeof note === "string")
    .join("; ")

const Actions = ({ mirror: { name, state }, done }: { readonly mirror: MirrorView; readonly done: () => void }) => {
  const post = (verb: string) => () => call(["mirrors", name, verb], { method: "POST" })
  const effect = state === "copying" ? " Its topics become writable with the records that they have now." : ""
  return (
    <>
      {state === "copying" ? (
        <>
          <Act
            label="Promote"
            question={`Promote the mirror ${name}, if its source is quiet and fully copied?`}
            act={post("promote")}
            done={done}
          />{" "}
          <Act label="Fail over" question={`Fail over to the mirror ${name}?${effect}`} act={post("failover")} done={done} />{" "}
        </>
      ) : null}
      <Delete path={["mirrors", name]} question={`Delete the mirror ${name}?${effect}`} done={done} />
    </>
  )
}

const OneMirror = ({ mirror }: { readonly mirror: MirrorView }) => (
  <>
    {[...mirror.problems, ...mirror.warnings].map((text) => (
      <Problem key={text} of={text} />
    ))}
    <Table<MirroredTopicView>
      label="Mirrored topics"
      items={mirror.topics}
      id={({ name }) => name}
      none="No topic is copied yet."
      columns={[
        { head: "Topic", cell: ({ name }) => <NameLink place="topics" name={name} /> },
        { head: "State", cell: ({ state }) => (state === "stopped" ? <strong>stopped</strong> : state) },
        { head: "Partitions", right: true, cell: ({ partitions }) => number(partitions) },
        { head: "Lag", right: true, cell: (topic) => lagOf([topic]) },
        { head: "Behind", right: true, cell: (topic) => behindOf([topic]) },
        { head: "Notes", cell: (topic) => <TextLine text={notesOf(topic)} /> }
      ]}
    />
    <pre>{visibleLines(JSON.stringify(mirror.options, undefined, 2))}</pre>
  </>
)

export const Mirrors = ({ item }: { readonly item: string }) => {
  const mirrors = useLive<ReadonlyArray<MirrorView>>(["mirrors"])
  const shown = mirrors.data?.filter(({ name }) => item === "" || name === item)
  const one = item === "" ? undefined : shown?.[0]
  return (
    <>
      {item === "" ? null : <ItemHead place="mirrors" all="All mirrors" name={item} />}
      <Problem of={mirrors} />
      <Table<MirrorView>
        label="Mirrors"
        items={shown}
        id={({ name }) => name}
        none={
          item === ""
            ? "No mirrors. effectmq mirror create copies topics from another cluster at equal offsets."
            : "Mirror not found."
        }
        columns={[
          { head: "Name", cell: ({ name }) => <NameLink place="mirrors" name={name} /> },
          { head: "State", cell: ({ state }) => state },
          { head: "Source", cell: ({ options }) => <Name text={options.brokers.join(", ")} /> },
          { head: "Topics", right: true, cell: ({ topics }) => number(topics.length) },
          { head: "Lag", right: true, cell: ({ topics }) => lagOf(topics) },
          { head: "Behind", right: true, cell: ({ topics }) => behindOf(topics) },
          {
            head: "Problems",
            right: true,
            cell: ({ problems, topics }) => number(problems.length + topics.filter(({ problem }) => problem !== undefined).length)
          },
          actionsColumn((mirror) => <Actions mirror={mirror} done={mirrors.reload} />)
        ]}
      />
      {one === undefined ? null : <OneMirror mirror={one} />}
    </>
  )
}
