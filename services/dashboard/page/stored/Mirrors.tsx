/**
 * Mirrors of other clusters with their lag; one of them with its charts, problems, topics and differences from the source.
 */
import type { MirroredTopicView, MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { isLagKnown } from "@effectmq/schemas/admin/isLagKnown"
import { problemsOfMirror } from "@effectmq/schemas/admin/problemAdvice"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { Act, Delete } from "../ask.js"
import { LagCharts } from "../LagCharts.js"
import { useLive } from "../live.js"
import { Options } from "../Options.js"
import { Problems } from "../Problems.js"
import { count, date, duration, number, short, visible } from "../text.js"
import { actionsColumn, ItemHead, Name, NameLink, Notice, Problem, State, Table, TextLine } from "../ui.js"
import { AddMirror } from "./AddMirror.js"

/** Only a topic that is being copied has a lag. A zero for the others would say that they are complete. */
const ifCopying = (topics: ReadonlyArray<MirroredTopicView>, textOf: (copying: ReadonlyArray<MirroredTopicView>) => string) => {
  const copying = topics.filter(({ state }) => state === "copying")
  return copying.length === 0 ? "–" : textOf(copying)
}

/** While the mirror cannot follow its source, the lag is that of the last contact. */
const lagOf = (topics: ReadonlyArray<MirroredTopicView>): string => {
  const lag = topics.reduce((sum, topic) => sum + topic.lag, 0)
  if (topics.every(isLagKnown)) return number(lag)
  return lag === 0 ? "unknown" : `${number(lag)} or more`
}

const behindOf = (topics: ReadonlyArray<MirroredTopicView>): string =>
  duration(topics.reduce((most, { lagSeconds }) => Math.max(most, lagSeconds), 0))

const lossesOf = ({ abortedTransactions, endOffset, partition, sourceEndOffset }: MirroredTopicView["losses"][number]) =>
  [
    sourceEndOffset === undefined && `offsets from ${endOffset} on may be missing`,
    sourceEndOffset !== undefined && sourceEndOffset > endOffset && `offsets ${endOffset} to ${sourceEndOffset - 1} are missing`,
    abortedTransactions !== undefined && `${count(abortedTransactions, "open transaction")} aborted`
  ].map((loss) => loss && `partition ${partition}: ${loss}`)

/** A problem may quote the source. */
const notesOf = ({ divergent, lastContactAtMs, losses, problem, skipped }: MirroredTopicView): string =>
  [
    problem,
    ...divergent.map(({ from, partition, to }) => `partition ${partition}: only this cluster has offsets ${from} to ${to - 1}`),
    skipped > 0 && `the source deleted ${count(skipped, "offset")} before they were copied`,
    ...losses.flatMap(lossesOf),
    lastContactAtMs !== undefined && `last contact with the source: ${date(lastContactAtMs)}`
  ]
    .flatMap((note) => (typeof note === "string" ? [visible(note)] : []))
    .join("\n")

interface MirrorProps {
  readonly mirror: MirrorView
  readonly done: () => void
}

const Differences = ({ mirror: { differences = [], isCompared } }: Pick<MirrorProps, "mirror">) => (
  <Table<(typeof differences)[number]>
    label="Differences from the source"
    items={differences}
    id={({ area, text }) => `${area} ${text}`}
    none={isCompared === true ? "No difference from the source was found." : "The two sides have not been compared yet."}
    columns={[
      { head: "Area", cell: ({ area, opensRights }) => (opensRights === true ? <strong>open rights</strong> : area) },
      { head: "Difference", cell: ({ text }) => <span class="sentence">{visible(text)}</span> }
    ]}
  />
)

/** Only the answer to a promotion has its warnings, so they are passed to `warn`. */
const Actions = ({
  mirror: { differences = [], isPausedByRestore, name, state, warnings: known },
  done,
  warn
}: MirrorProps & { readonly warn: (warnings: ReadonlyArray<string>) => void }) => {
  const post = (verb: string) => async () => {
    const { differences: left = [], warnings } = await call<MirrorView>(["mirrors", name, verb], { method: "POST", body: {} })
    warn([...warnings, ...left.map(({ text }) => text)].map((warning) => `Mirror ${name}: ${warning}`))
  }
  const notesIn = (texts: ReadonlyArray<string>) =>
    texts
      .slice(0, 10)
      .map((text) => `\nNote: ${visible(text)}.`)
      .join("")
  const risks = differences.filter(({ area, opensRights }) => area === "records" || opensRights === true).map(({ text }) => text)
  const effect =
    state === "copying"
      ? ` Copying ends for good. Its topics become writable with the records that they have now, so the source's newest records may be missing.${notesIn([...risks, ...known])}`
      : ""
  return (
    <div class="acts">
      {isPausedByRestore === true ? (
        <Act
          label="Resume"
          question={`Resume the mirror ${name}? It follows its source again, including the source's deletions.`}
          act={() => call(["mirrors", name, "resume"], { method: "POST", body: {} })}
          done={done}
        />
      ) : null}
      {state === "copying" ? (
        <>
          <Act
            label="Promote"
            question={`Promote the mirror ${name}, if its source is quiet and fully copied? Copying then ends for good, and its topics become writable.${notesIn(known)}`}
            act={post("promote")}
            done={done}
          />
          <Act label="Fail over" question={`Fail over to the mirror ${name}?${effect}`} act={post("failover")} done={done} />
        </>
      ) : null}
      <Delete path={["mirrors", name]} question={`Delete the mirror ${name}?${effect}`} done={done} />
    </div>
  )
}

const OneMirror = ({ mirror, done }: MirrorProps) => (
  <>
    <Problems of={problemsOfMirror(mirror)} />
    <div class="charts">
      <LagCharts of="mirrors" name={mirror.name} />
      <Options of={mirror.options} />
    </div>
    <h2>Topics</h2>
    <Table<MirroredTopicView>
      label="Mirrored topics"
      items={mirror.topics}
      id={({ name }) => name}
      none="No topic is copied yet."
      columns={[
        { head: "Topic", cell: ({ name }) => <NameLink place="topics" name={name} /> },
        { head: "State", cell: ({ state }) => (state === "stopped" ? <strong>stopped</strong> : state) },
        { head: "Partitions", right: true, cell: ({ partitions }) => number(partitions) },
        { head: "Lag", right: true, cell: (topic) => ifCopying([topic], lagOf) },
        { head: "Behind", right: true, cell: (topic) => ifCopying([topic], behindOf) },
        { head: "Notes", wide: true, cell: (topic) => <TextLine text={notesOf(topic)} /> },
        actionsColumn(({ isResumable, name }) =>
          isResumable === true ? (
            <Act
              label="Resume"
              question={`Continue to copy ${short(name)}? If the source was restored or truncated, the copy will have records of two histories.`}
              act={() => call(["mirrors", mirror.name, "resume"], { method: "POST", body: { topic: name } })}
              done={done}
            />
          ) : null
        )
      ]}
    />
    {mirror.state === "copying" ? (
      <>
        <h2>Differences from the source</h2>
        <Differences mirror={mirror} />
      </>
    ) : null}
  </>
)

export const Mirrors = ({ item }: { readonly item: string }) => {
  const mirrors = useLive<ReadonlyArray<MirrorView>>(["mirrors"])
  const [warnings, setWarnings] = useState<ReadonlyArray<string>>([])
  const shown = mirrors.data?.filter(({ name }) => item === "" || name === item)
  const one = item === "" ? undefined : shown?.[0]
  return (
    <>
      {item === "" ? null : <ItemHead place="mirrors" all="All mirrors" name={item} />}
      <Problem of={mirrors} />
      {warnings.map((text) => (
        <Notice key={text}>{visible(text)}</Notice>
      ))}
      <Table<MirrorView>
        label="Mirrors"
        items={shown}
        id={({ name }) => name}
        none={item === "" ? "No mirrors. A mirror copies topics from another cluster at equal offsets." : "Mirror not found."}
        columns={[
          { head: "Name", cell: ({ name }) => <NameLink place="mirrors" name={name} /> },
          { head: "State", cell: ({ state }) => state },
          { head: "Source", cell: ({ options }) => <Name text={options.brokers.join(", ")} /> },
          { head: "Topics", right: true, cell: ({ topics }) => number(topics.length) },
          { head: "Lag", right: true, cell: ({ topics }) => ifCopying(topics, lagOf) },
          { head: "Behind", right: true, cell: ({ topics }) => ifCopying(topics, behindOf) },
          {
            head: "Problems",
            right: true,
            cell: (mirror) => {
              const { length } = problemsOfMirror(mirror)
              return <State text={number(length)} is={length === 0 ? "well" : "unwell"} />
            }
          },
          actionsColumn((mirror) => <Actions mirror={mirror} done={mirrors.reload} warn={setWarnings} />)
        ]}
      />
      {item === "" ? <AddMirror done={mirrors.reload} /> : null}
      {one === undefined ? null : <OneMirror mirror={one} done={mirrors.reload} />}
    </>
  )
}
