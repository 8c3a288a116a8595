/**
 * Queues of AMQP clients: what waits in them, where it comes from, purged, made and deleted.
 */
import type { AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import { call } from "../api.js"
import { SaveCsv } from "../SaveCsv.js"
import { useLive } from "../live.js"
import { Act } from "../ask.js"
import { number, short } from "../text.js"
import { Field, Form, ItemHead, More, Name, NameLink, pageOf, Pages, Problem, SearchField, Table, useSearch } from "../ui.js"
import { Bindings } from "./Bindings.js"
import { tableOf } from "./table.js"

const nameOf = (queue: AmqpQueueSummary) => queue.name

const Acts = ({ queue, done }: { readonly queue: AmqpQueueSummary; readonly done: () => void }) => (
  <div class="acts">
    <Act
      label="Purge"
      question={`Drop the ${number(queue.ready)} messages that wait in ${short(queue.name)}? They are lost.`}
      act={() => call(["amqp", "queues", queue.name, "purge"], { method: "POST" })}
      done={done}
    />
    <Act
      label="Delete"
      question={`Delete the queue ${short(queue.name)}? Its ${number(queue.ready + queue.unacknowledged)} messages and its bindings are lost, and its ${number(queue.consumers)} consumers end.`}
      act={() => call(["amqp", "queues", queue.name], { method: "DELETE" })}
      done={done}
    />
  </div>
)

const One = ({ name }: { readonly name: string }) => {
  const asked = useLive<AmqpQueueSummary>(["amqp", "queues", name])
  const queue = asked.data
  return (
    <>
      <ItemHead place="queues" all="All queues" name={name} />
      <Problem of={asked} />
      {queue === undefined ? null : (
        <>
          <dl>
            <dt>Kind</dt>
            <dd>
              {queue.kind}, {queue.durable ? "durable" : "gone with the broker"}
              {queue.exclusive ? ", exclusive" : ""}
              {queue.autoDelete ? ", gone with its last consumer" : ""}
            </dd>
            <dt>Ready</dt>
            <dd>{number(queue.ready)}</dd>
            <dt>Held by consumers</dt>
            <dd>{number(queue.unacknowledged)}</dd>
            <dt>Consumers</dt>
            <dd>{number(queue.consumers)}</dd>
            <dt>Arguments</dt>
            <dd>
              <Name text={Object.keys(queue.arguments).length === 0 ? "" : JSON.stringify(queue.arguments)} />
            </dd>
          </dl>
          <Acts queue={queue} done={asked.reload} />
          <Bindings destination={name} />
        </>
      )}
    </>
  )
}

const List = () => {
  const search = useSearch()
  const queues = useLive<ReadonlyArray<AmqpQueueSummary>>(["amqp", "queues"], search.query)
  return (
    <>
      <div class="row">
        <SearchField label="Name contains" search={search} />
        <SaveCsv
          name="queues.csv"
          heads={["queue", "kind", "ready", "held", "consumers"]}
          rows={pageOf(queues.data)?.map((each) => [each.name, each.kind, each.ready, each.unacknowledged, each.consumers])}
        />
      </div>
      <Problem of={queues} />
      <Table<AmqpQueueSummary>
        label="Queues"
        items={pageOf(queues.data)}
        id={nameOf}
        none="There are no such queues."
        columns={[
          { head: "Queue", cell: (each) => <NameLink place="queues" name={each.name} /> },
          { head: "Kind", cell: (each) => each.kind },
          { head: "Ready", cell: (each) => number(each.ready), right: true },
          { head: "Unacked", cell: (each) => number(each.unacknowledged), right: true },
          { head: "Consumers", cell: (each) => number(each.consumers), right: true },
          { head: "Actions", unseen: true, cell: (each) => <Acts queue={each} done={queues.reload} /> }
        ]}
      />
      <Pages search={search} items={queues.data} nameOf={nameOf} />
      <More label="New queue">
        <Form
          label="Create queue"
          send={async (field) => {
            const kind = field("kind")
            const given = { ...tableOf(field("arguments")), ...(kind === "classic" ? {} : { "x-queue-type": kind }) }
            await call(["amqp", "queues", field("name")], { method: "PUT", body: { arguments: given } })
            queues.reload()
          }}
        >
          <Field label="Name">
            <input name="name" required maxLength={255} autocomplete="off" />
          </Field>
          <Field label="Kind">
            <select name="kind">
              <option>classic</option>
              <option>quorum</option>
              <option>stream</option>
            </select>
          </Field>
          <Field label="Arguments, JSON">
            <input name="arguments" placeholder='{"x-max-length":1000}' autocomplete="off" />
          </Field>
        </Form>
      </More>
    </>
  )
}

export const Queues = ({ item }: { readonly item: string }) => (item === "" ? <List /> : <One name={item} />)
