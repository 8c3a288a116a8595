/**
 * The list of AMQP queues, with their rates.
 */
import type { AmqpQueueDetails } from "@effectmq/schemas/admin/AmqpDetails"
import { call } from "../api.js"
import { askIfNeeded } from "../ask.js"
import { SaveCsv } from "../SaveCsv.js"
import { useLive } from "../live.js"
import { number, rate, short } from "../text.js"
import { actionsColumn, ChoiceField, Form, InputField, More, NameLink, pageOf, SearchTable, useSearch } from "../ui.js"
import { Definitions } from "./Definitions.js"
import { missingExchangesIn } from "./exchangeUses.js"
import { OneQueue, QueueActs } from "./OneQueue.js"
import { tableOf } from "./table.js"

const List = () => {
  const search = useSearch()
  const queues = useLive<ReadonlyArray<AmqpQueueDetails>>(["amqp", "details", "queues"], search.query)
  return (
    <>
      <SearchTable<AmqpQueueDetails>
        label="Queues"
        search={search}
        list={queues}
        id={(queue) => queue.name}
        none="No queues found."
        columns={[
          { head: "Queue", cell: (each) => <NameLink place="queues" name={each.name} /> },
          { head: "Type", cell: (each) => each.kind },
          { head: "Policy", cell: (each) => short(each.policy ?? "") },
          { head: "Ready", cell: (each) => number(each.ready), right: true },
          { head: "Unacked", cell: (each) => number(each.unacknowledged), right: true },
          { head: "Consumers", cell: (each) => number(each.consumers), right: true },
          { head: "In/s", cell: (each) => rate(each.rates.published), right: true },
          { head: "Out/s", cell: (each) => rate(each.rates.delivered), right: true },
          actionsColumn((each) => (
            <div class="acts">
              <QueueActs queue={each} done={queues.reload} />
            </div>
          ))
        ]}
      >
        <SaveCsv
          name="queues.csv"
          heads={["queue", "type", "ready", "unacked", "consumers"]}
          rows={pageOf(queues.data)?.map((each) => [
            each.name,
            each.kind,
            each.ready ?? "",
            each.unacknowledged ?? "",
            each.consumers ?? ""
          ])}
        />
      </SearchTable>
      <More label="New queue">
        <Form
          label="Create queue"
          send={async (field) => {
            const kind = field("kind")
            const given = { ...tableOf(field("arguments")), ...(kind === "classic" ? {} : { "x-queue-type": kind }) }
            const missing = await missingExchangesIn(given)
            return askIfNeeded({
              label: "Create queue",
              question: missing && `Create the queue ${short(field("name"))}? ${missing}`,
              act: () => call(["amqp", "queues", field("name")], { method: "PUT", body: { arguments: given } }),
              done: queues.reload
            })
          }}
        >
          <InputField label="Name" name="name" required maxLength={255} autocomplete="off" />
          <ChoiceField label="Type" name="kind" choices={["classic", "quorum", "stream"]} />
          <InputField label="Arguments (JSON)" name="arguments" placeholder='{"x-max-length":1000}' autocomplete="off" />
        </Form>
      </More>
      <Definitions done={queues.reload} />
    </>
  )
}

export const Queues = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <OneQueue name={item} />)
