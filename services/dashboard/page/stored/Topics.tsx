/**
 * The list of stored topics, with their sizes and rates.
 */
import type { TopicDetails } from "@effectmq/schemas/admin/Topics"
import { useChoice } from "../address.js"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { bytes, rate, short } from "../text.js"
import { actionsColumn, Field, Form, InputField, More, Name, NameLink, pageSize, SearchTable, useSearch } from "../ui.js"
import { CleanupField, dayMs, OneTopic } from "./OneTopic.js"

const TopicName = ({ mirror, topic }: TopicDetails) => (
  <span>
    <NameLink place="topics" name={topic.name} />{" "}
    {mirror === undefined ? null : (
      <a class="badge" href={`#/mirrors/${mirror}`} title={`Read-only until the mirror ${mirror} is promoted`}>
        mirrored
      </a>
    )}
  </span>
)

const List = () => {
  const [order, setOrder] = useChoice("order", ["name", "size", "rate"])
  const byName = useSearch()
  // The other orders change all the time, so they have only a first page.
  const search =
    order === "name" ? byName : { ...byName, pageNumber: 1, query: { ...byName.query, after: undefined, limit: pageSize } }
  const topics = useLive<ReadonlyArray<TopicDetails>>(["topic-details"], { ...search.query, order })
  return (
    <>
      <SearchTable<TopicDetails>
        label="Topics"
        search={search}
        list={topics}
        id={({ topic }) => topic.name}
        none="No topics found."
        columns={[
          { head: "Topic", cell: (each) => <TopicName {...each} /> },
          { head: "Partitions", cell: ({ topic }) => topic.partitions, right: true },
          { head: "Size", cell: ({ sizeBytes }) => (sizeBytes === undefined ? "–" : bytes(sizeBytes)), right: true },
          {
            head: "In/s",
            cell: ({ recordsPerSecond }) => (recordsPerSecond === undefined ? "–" : rate(recordsPerSecond)),
            right: true
          },
          { head: "Storage", cell: ({ topic }) => topic.engine },
          { head: "Cleanup", cell: ({ topic }) => topic.cleanup },
          { head: "MQTT filter", cell: ({ topic }) => <Name text={topic.mqttFilter} /> },
          actionsColumn(({ topic: { name } }) => (
            <Delete
              path={["topics", name]}
              question={`Delete the topic ${short(name)} and all its records?`}
              done={topics.reload}
            />
          ))
        ]}
      >
        <Field label="Sort by">
          <select value={order} onChange={({ currentTarget }) => setOrder(currentTarget.value)}>
            <option value="name">name</option>
            <option value="size">size (top {pageSize})</option>
            <option value="rate">rate (top {pageSize})</option>
          </select>
        </Field>
      </SearchTable>
      <More label="New topic">
        <Form
          label="Create topic"
          send={async (field) => {
            const body = {
              partitions: Number(field("partitions")),
              cleanup: field("cleanup"),
              retentionMs: field("days") === "" ? undefined : Math.round(Number(field("days")) * dayMs),
              mqttFilter: field("mqttFilter") || undefined
            }
            await call(["topics", field("name")], { method: "PUT", body })
            topics.reload()
          }}
        >
          <InputField label="Name" name="name" required maxLength={249} />
          <InputField label="Partitions" name="partitions" type="number" min="1" defaultValue="1" required />
          <CleanupField />
          <InputField label="Retention (days)" name="days" type="number" min="0" step="any" placeholder="forever" />
          <InputField label="MQTT filter" name="mqttFilter" placeholder="sensors/#" />
        </Form>
      </More>
    </>
  )
}

export const Topics = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <OneTopic name={item} />)
