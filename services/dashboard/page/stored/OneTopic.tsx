/**
 * What lies in a topic, the newest as it comes; and how long it is kept.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { TopicPartition, TopicRecord, TopicRecords } from "@effectmq/schemas/admin/Topics"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { ask } from "../ask.js"
import { useLive } from "../live.js"
import { bytes, date, duration, number } from "../text.js"
import { Field, Form, ItemHead, More, Name, PayloadLine, Problem, Table } from "../ui.js"

const pageSize = 50

const Records = ({ topic, partition }: { readonly topic: string; readonly partition: TopicPartition }) => {
  const newest = Math.max(partition.startOffset, partition.endOffset - pageSize)
  const [from, setFrom] = useState<number>()
  const at = from ?? newest
  const where = from === undefined ? { last: pageSize } : { from, limit: pageSize }
  const records = useLive<TopicRecords>(["topics", topic, "records"], { partition: partition.partition, ...where })
  return (
    <>
      <div class="row">
        <button
          type="button"
          disabled={at <= partition.startOffset}
          onClick={() => setFrom(Math.max(partition.startOffset, at - pageSize))}
        >
          Older
        </button>
        <button
          type="button"
          disabled={from === undefined}
          onClick={() => setFrom(at + pageSize >= newest ? undefined : at + pageSize)}
        >
          Newer
        </button>
        <span class="quiet" role="status">
          {from === undefined ? "following the newest" : `from offset ${at}`}
        </span>
      </div>
      <Problem of={records} />
      <Table<TopicRecord>
        label="Records"
        items={records.data === undefined ? undefined : [...records.data.records].reverse()}
        id={(each) => each.offset}
        none="Nothing is stored here."
        columns={[
          { head: "Offset", cell: (each) => each.offset, right: true },
          { head: "Time", cell: (each) => date(each.timestampMs) },
          { head: "Key", cell: (each) => <Name text={each.key} /> },
          {
            head: "Headers",
            cell: (each) =>
              each.headers?.map(({ name, value }, at) => (
                <div key={at}>
                  <Name text={`${name}: ${value}`} />
                </div>
              ))
          },
          { head: "Value", cell: (each) => <PayloadLine of={each.payloadBase64} /> }
        ]}
      />
    </>
  )
}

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
        const question = `Keep less of ${topic.name}? Its oldest records are deleted until it is within the new limit.`
        return ask({ label: "Change", question, act, done: reload })
      }
      await act()
      reload()
    }}
  >
    <Field label="Kept for days">
      <input
        name="days"
        type="number"
        min="0"
        step="any"
        placeholder="forever"
        defaultValue={topic.retentionMs === undefined ? "" : String(topic.retentionMs / dayMs)}
      />
    </Field>
    <Field label="Bytes of each partition">
      <input name="bytes" type="number" min="1" placeholder="all" defaultValue={String(topic.retentionBytes ?? "")} />
    </Field>
    <Field label="Partitions">
      <input name="partitions" type="number" min={topic.partitions} max="1024" defaultValue={String(topic.partitions)} />
    </Field>
  </Form>
)

const limitsOf = ({ retentionBytes, retentionMs }: Topic): string => {
  const limits = [
    ...(retentionMs === undefined ? [] : [duration(retentionMs / 1000)]),
    ...(retentionBytes === undefined ? [] : [`${bytes(retentionBytes)} in each partition`])
  ]
  return limits.length === 0 ? "forever" : limits.join(", or ")
}

const Facts = ({ topic }: { readonly topic: Topic }) => (
  <dl>
    <dt>Kept</dt>
    <dd>{topic.cleanup === "compact" ? "the last record of each key" : limitsOf(topic)}</dd>
    <dt>Storage</dt>
    <dd>{topic.engine}</dd>
    {topic.mqttFilter === undefined ? null : (
      <>
        <dt>Takes MQTT messages of</dt>
        <dd>
          <Name text={topic.mqttFilter} />
        </dd>
      </>
    )}
  </dl>
)

export const OneTopic = ({ name }: { readonly name: string }) => {
  const topic = useLive<Topic>(["topics", name])
  const partitions = useLive<ReadonlyArray<TopicPartition>>(["topics", name, "partitions"])
  const [chosen, setChosen] = useState(0)
  const partition = partitions.data?.[chosen]
  return (
    <>
      <ItemHead place="topics" all="All topics" name={name} />
      <Problem of={partitions} />
      {topic.data === undefined ? null : <Facts topic={topic.data} />}
      <Table<TopicPartition>
        label="Partitions"
        items={partitions.data}
        id={(each) => each.partition}
        none="It has no partitions."
        columns={[
          {
            head: "Partition",
            cell: (each) => (
              <button
                type="button"
                class="small"
                aria-pressed={each.partition === chosen}
                onClick={() => setChosen(each.partition)}
              >
                {each.partition}
              </button>
            )
          },
          { head: "Records", cell: (each) => number(each.endOffset - each.startOffset), right: true },
          { head: "First offset", cell: (each) => number(each.startOffset), right: true },
          { head: "Next offset", cell: (each) => number(each.endOffset), right: true },
          { head: "Size", cell: (each) => bytes(each.sizeBytes), right: true }
        ]}
      />
      {topic.data === undefined ? null : (
        <More label="Change how long it is kept, or add partitions">
          <Retention topic={topic.data} reload={topic.reload} key={JSON.stringify(topic.data)} />
        </More>
      )}
      <h2>Records{(partitions.data?.length ?? 0) > 1 ? ` of partition ${chosen}` : ""}</h2>
      {partition === undefined ? null : <Records topic={name} partition={partition} key={partition.partition} />}
    </>
  )
}
