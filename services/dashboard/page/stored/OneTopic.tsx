/**
 * One topic: its size, records and partitions; producing to it, and its retention.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { ask } from "../ask.js"
import { ContentFields, Figures, RepeatForm, RouteLink, textHeadersOf } from "../details.js"
import { useLive } from "../live.js"
import { bytes, duration, number } from "../text.js"
import { Form, InputField, ItemHead, More, Name, Problem, Table } from "../ui.js"
import { Records } from "./Records.js"

const dayMs = 86_400_000

const isLower = (wanted: number | null, now = Number.POSITIVE_INFINITY): boolean => wanted !== null && wanted < now

/** An empty field takes the limit away. */
const Retention = ({ topic, reload }: { readonly topic: Topic; readonly reload: () => void }) => (
  <Form
    label="Change"
    send={async (field) => {
      const [days, size] = [field("days"), field("bytes")]
      const body = {
        retentionMs: days === "" ? null : Math.round(Number(days) * dayMs),
        retentionBytes: size === "" ? null : Number(size),
        partitions: Number(field("partitions"))
      }
      const act = () => call(["topics", topic.name], { method: "PATCH", body })
      if (isLower(body.retentionMs, topic.retentionMs) || isLower(body.retentionBytes, topic.retentionBytes)) {
        const question = `Reduce the retention of ${topic.name}? Its oldest records are deleted until it is within the new limit.`
        return ask({ label: "Change", question, act, done: reload })
      }
      await act()
      reload()
    }}
  >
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

const Produce = ({ topic, done }: { readonly topic: string; readonly done: () => void }) => (
  <RepeatForm
    label="Produce"
    send={async (field) => {
      const content = field("tombstone") === "on" ? {} : { payload: field("payload"), subject: field("subject") || undefined }
      await call(["records", topic], {
        method: "POST",
        body: { key: field("key") || undefined, headers: textHeadersOf(field), ...content }
      })
      done()
      return "Record stored."
    }}
  >
    <InputField label="Key" name="key" placeholder="none" autocomplete="off" />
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
  const topic = asked.data
  const sum = (of: (partition: TopicPartition) => number) => partitions.data?.reduce((total, one) => total + of(one), 0) ?? 0
  const refresh = () => {
    setRevision((before) => before + 1)
    partitions.reload()
  }
  return (
    <>
      <ItemHead place="topics" all="All topics" name={name}>
        <RouteLink to={["kafka", name]} />
        <button type="button" class="small" onClick={refresh}>
          Refresh
        </button>
      </ItemHead>
      <Problem of={partitions} />
      {topic === undefined ? null : (
        <>
          <Figures
            of={[
              ["Records", partitions.data === undefined ? "–" : number(sum((one) => one.endOffset - one.startOffset))],
              ["Size", partitions.data === undefined ? "–" : bytes(sum((one) => one.sizeBytes))],
              ["Partitions", topic.partitions],
              ["Retention", topic.cleanup === "compact" ? "compacted" : limitsOf(topic)],
              ["Storage", topic.engine],
              ["MQTT filter", <Name key="filter" text={topic.mqttFilter} />]
            ]}
          />
          <div class="drawers">
            <More label="Produce a record">
              <Produce topic={name} done={refresh} />
            </More>
            <More label="Change retention or partitions">
              <Retention topic={topic} reload={asked.reload} key={JSON.stringify(topic)} />
            </More>
            <details class="more">
              <summary>Offsets by partition</summary>
              <Table<TopicPartition>
                label="Offsets"
                items={partitions.data}
                id={(each) => each.partition}
                none="No partitions."
                columns={[
                  { head: "Partition", cell: (each) => each.partition },
                  { head: "Records", cell: (each) => number(each.endOffset - each.startOffset), right: true },
                  { head: "Start offset", cell: (each) => number(each.startOffset), right: true },
                  { head: "End offset", cell: (each) => number(each.endOffset), right: true },
                  { head: "Size", cell: (each) => bytes(each.sizeBytes), right: true }
                ]}
              />
            </details>
          </div>
          <Records topic={topic} revision={revision} />
        </>
      )}
    </>
  )
}
