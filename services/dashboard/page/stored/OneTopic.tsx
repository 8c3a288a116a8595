/**
 * One topic: its size, records and partitions; producing to it, and its retention.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { lossByChange, recordCountOf } from "@effectmq/schemas/admin/topicLoss"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { askIfNeeded, Delete } from "../ask.js"
import { ContentFields, Figures, RepeatForm, RouteLink, textHeadersOf } from "../details.js"
import { GroupsOfTopic } from "../kafka/Groups.js"
import { useLive } from "../live.js"
import { bytes, duration, number, short } from "../text.js"
import { ChoiceField, Form, InputField, ItemHead, More, Name, Problem } from "../ui.js"
import { EmptyTopic } from "./EmptyTopic.js"
import { Partitions } from "./Partitions.js"
import { Records } from "./Records.js"

export const dayMs = 86_400_000

export const CleanupField = ({ chosen }: { readonly chosen?: Topic["cleanup"] }) => (
  <ChoiceField label="Cleanup" name="cleanup" choices={["delete", "compact", "compact,delete"]} chosen={chosen} />
)

/** An empty field takes the limit away. */
const Retention = ({ topic, reload }: { readonly topic: Topic; readonly reload: () => void }) => (
  <Form
    label="Change"
    send={(field) => {
      const [days, size] = [field("days"), field("bytes")]
      const retentionMs = days === "" ? null : Math.round(Number(days) * dayMs)
      const body = {
        // A retention that is sent becomes the topic's own, and no longer follows the default.
        ...(retentionMs !== (topic.retentionMs ?? null) && { retentionMs }),
        retentionBytes: size === "" ? null : Number(size),
        cleanup: field("cleanup") as Topic["cleanup"],
        partitions: Number(field("partitions"))
      }
      const growth = "New records of a key may go to another partition than its old ones, and partitions cannot be removed again."
      const effects = [lossByChange(topic, body), body.partitions > topic.partitions && growth].filter(Boolean)
      return askIfNeeded({
        label: "Change",
        question: effects.length === 0 ? undefined : `Change the topic? ${effects.join(" ")}`,
        act: (query) => call(["topics", topic.name], { method: "PATCH", query, body }),
        done: reload
      })
    }}
  >
    <CleanupField chosen={topic.cleanup} />
    <InputField
      label="Retention (days)"
      name="days"
      type="number"
      min="0"
      step="any"
      placeholder="forever"
      defaultValue={topic.retentionMs === undefined ? "" : String(topic.retentionMs / dayMs)}
    />
    <InputField
      label="Bytes per partition"
      name="bytes"
      type="number"
      min="1"
      placeholder="unlimited"
      defaultValue={String(topic.retentionBytes ?? "")}
    />
    <InputField
      label="Partitions"
      name="partitions"
      type="number"
      min={topic.partitions}
      defaultValue={String(topic.partitions)}
    />
  </Form>
)

const limitsOf = ({ retentionBytes, retentionMs }: Topic): string => {
  const limits = [
    ...(retentionMs === undefined ? [] : [duration(retentionMs / 1000)]),
    ...(retentionBytes === undefined ? [] : [`${bytes(retentionBytes)} per partition`])
  ]
  return limits.length === 0 ? "forever" : limits.join(", or ")
}

const Produce = ({ topic, done }: { readonly topic: Topic; readonly done: () => void }) => (
  <RepeatForm
    label="Produce"
    send={async (field) => {
      if (field("tombstone") === "on" && field("key") === "") throw new Error("a tombstone needs the key that it deletes")
      const content = field("tombstone") === "on" ? {} : { payload: field("payload"), subject: field("subject") || undefined }
      const partition = field("partition") === "" ? undefined : Number(field("partition"))
      const body = { key: field("key") || undefined, partition, headers: textHeadersOf(field), ...content }
      const deletion = `Produce a tombstone for the key ${short(field("key"))}? Compaction and consumers take it as the deletion of that key.`
      const isStored = await askIfNeeded({
        label: "Produce",
        question: field("tombstone") === "on" ? deletion : undefined,
        act: () => call(["records", topic.name], { method: "POST", body }),
        done
      })
      return isStored ? "Record stored." : undefined
    }}
  >
    <InputField label="Key" name="key" placeholder="none" autocomplete="off" />
    <InputField label="To partition" name="partition" type="number" min={0} max={topic.partitions - 1} placeholder="by key" />
    <InputField label="Encode with subject" name="subject" placeholder="none" autocomplete="off" />
    <label class="check">
      <input name="tombstone" type="checkbox" /> Tombstone
    </label>
    <ContentFields />
  </RepeatForm>
)

export const OneTopic = ({ name }: { readonly name: string }) => {
  const asked = useLive<Topic>(["topics", name])
  const partitions = useLive<ReadonlyArray<TopicPartition>>(["topics", name, "partitions"])
  const [revision, setRevision] = useState(0)
  const [showsGroups, setShowsGroups] = useState(false)
  const [showsPartitions, setShowsPartitions] = useState(false)
  const topic = asked.data
  // The last figures of an offline partition must not be shown as current, or be counted for a question.
  const offsets = partitions.error === undefined ? partitions.data : undefined
  const counted = offsets && recordCountOf(offsets)
  const sum = (of: (partition: TopicPartition) => number) => offsets?.reduce((total, one) => total + of(one), 0) ?? 0
  const records = offsets && sum((one) => one.endOffset - one.startOffset)
  const refresh = () => {
    setRevision((before) => before + 1)
    partitions.reload()
  }
  return (
    <>
      <ItemHead place="topics" all="All topics" name={name}>
        {topic && (
          <>
            <RouteLink to={["kafka", name]} />
            <button type="button" class="small" onClick={refresh}>
              Refresh
            </button>
            {topic.cleanup === "compact" ? null : <EmptyTopic name={name} partitions={offsets ?? []} done={refresh} />}
            <Delete
              path={["topics", name]}
              query={{ confirmed: counted?.count }}
              question={`Delete the topic ${short(name)} and ${counted?.text ?? "all its records"}?`}
              done={() => location.assign("#/topics")}
            />
          </>
        )}
      </ItemHead>
      <Problem of={asked.error ?? partitions} />
      {topic === undefined ? null : (
        <>
          <Figures
            of={[
              ["Records", number(records)],
              ["Size", offsets === undefined ? "–" : bytes(sum((one) => one.sizeBytes))],
              ["Partitions", topic.partitions],
              ["Retention", topic.cleanup === "compact" ? "compacted" : limitsOf(topic)],
              ["Storage", topic.engine],
              ["MQTT filter", <Name key="filter" text={topic.mqttFilter} />]
            ]}
          />
          <div class="drawers">
            <More label="Produce a record">
              <Produce topic={topic} done={refresh} />
            </More>
            <More label="Change retention or partitions">
              <Retention topic={topic} reload={asked.reload} key={JSON.stringify(topic)} />
            </More>
            <details class="more" onToggle={(event) => setShowsGroups(event.currentTarget.open)}>
              <summary>Consumer groups</summary>
              {showsGroups ? <GroupsOfTopic topic={name} /> : null}
            </details>
            <details class="more" onToggle={(event) => setShowsPartitions(event.currentTarget.open)}>
              <summary>Offsets by partition{topic.owners === undefined ? "" : ", and their nodes"}</summary>
              {showsPartitions ? <Partitions topic={topic} offsets={offsets} /> : null}
            </details>
          </div>
          <Records topic={topic} revision={revision} />
        </>
      )}
    </>
  )
}
