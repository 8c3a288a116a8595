/**
 * Stored topics: made, changed and deleted.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { Delete } from "../ask.js"
import { short } from "../text.js"
import { actionsColumn, Form, InputField, More, Name, NameLink, SearchTable, useSearch } from "../ui.js"
import { OneTopic } from "./OneTopic.js"

const List = () => {
  const search = useSearch()
  const topics = useLive<ReadonlyArray<Topic>>(["topics"], search.query)
  return (
    <>
      <SearchTable<Topic>
        label="Topics"
        search={search}
        list={topics}
        id={(topic) => topic.name}
        none="No topics found."
        columns={[
          { head: "Topic", cell: (each) => <NameLink place="topics" name={each.name} /> },
          { head: "Partitions", cell: (each) => each.partitions, right: true },
          { head: "Storage", cell: (each) => each.engine },
          { head: "Cleanup", cell: (each) => each.cleanup },
          { head: "MQTT filter", cell: (each) => <Name text={each.mqttFilter} /> },
          actionsColumn((each) => (
            <Delete
              path={["topics", each.name]}
              question={`Delete the topic ${short(each.name)} and all its records?`}
              done={topics.reload}
            />
          ))
        ]}
      />
      <More label="New topic">
        <Form
          label="Create topic"
          send={async (field) => {
            const filter = field("mqttFilter")
            const body = { partitions: Number(field("partitions")), ...(filter === "" ? {} : { mqttFilter: filter }) }
            await call(["topics", field("name")], { method: "PUT", body })
            topics.reload()
          }}
        >
          <InputField label="Name" name="name" required maxLength={249} />
          <InputField label="Partitions" name="partitions" type="number" min="1" defaultValue="1" required />
          <InputField label="MQTT filter" name="mqttFilter" placeholder="sensors/#" />
        </Form>
      </More>
    </>
  )
}

export const Topics = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <OneTopic name={item} />)
