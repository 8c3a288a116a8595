/**
 * One queue: its rates, settings, messages, consumers and bindings.
 */
import type { AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import type { AmqpConnectionSummary, AmqpQueueDetails, AmqpQueueHistory } from "@effectmq/schemas/admin/AmqpDetails"
import { call } from "../api.js"
import { Act, Delete } from "../ask.js"
import { Figures, Pairs, pairsOf, RouteLink } from "../details.js"
import { useLive } from "../live.js"
import { bytes, count, number, rate, short } from "../text.js"
import { ItemHead, Name, NameLink, Problem } from "../ui.js"
import { Bindings } from "./Bindings.js"
import { Consumers } from "./Consumers.js"
import { Publish } from "./Publish.js"
import { QueueCharts } from "./QueueCharts.js"
import { QueueMessages } from "./QueueMessages.js"

const all = (value: number | undefined, noun: string): string => (value === undefined ? `all its ${noun}s` : count(value, noun))

interface QueueActsProps {
  readonly queue: AmqpQueueSummary
  readonly done: () => void
  /** Is called in place of `done` once the queue is deleted. */
  readonly deleted?: () => void
}

/** The broker asks again if the queue has more messages by now than the question has counted. */
export const QueueActs = ({
  queue: { consumers, kind, name, ready, unacknowledged = 0 },
  done,
  deleted = done
}: QueueActsProps) => {
  const messages = ready === undefined ? undefined : ready + unacknowledged
  return (
    <>
      {kind === "stream" ? null : (
        <Act
          label="Purge"
          question={`Purge ${short(name)}? This deletes ${all(ready, "ready message")}.`}
          act={(consent) => call(["amqp", "queues", name, "purge"], { method: "POST", query: { confirmed: ready, ...consent } })}
          done={done}
        />
      )}
      <Delete
        path={["amqp", "queues", name]}
        query={{ confirmed: messages }}
        question={`Delete the queue ${short(name)}? This deletes ${all(messages, "message")} and its bindings, and cancels ${all(consumers, "consumer")}.`}
        done={deleted}
      />
    </>
  )
}

const Table = ({ of }: { readonly of: object }) => (Object.keys(of).length === 0 ? <Name text="" /> : <Pairs of={pairsOf(of)} />)

const Settings = ({ queue }: { readonly queue: AmqpQueueDetails }) => (
  <section class="card facts" aria-label="Queue settings">
    <dl>
      <dt>Type</dt>
      <dd>
        {queue.kind}, {queue.durable ? "durable" : "transient"}
        {queue.exclusive ? ", exclusive" : ""}
        {queue.autoDelete ? ", auto-delete" : ""}
      </dd>
      <dt>Arguments</dt>
      <dd>
        <Table of={queue.arguments} />
      </dd>
      <dt>Policy</dt>
      <dd>
        {queue.policy === null ? <Name text="" /> : <a href="#/policies">{short(queue.policy)}</a>}
        {queue.operatorPolicy === null ? "" : `, operator policy ${short(queue.operatorPolicy)}`}
        <Pairs of={pairsOf(queue.policyDefinition)} />
      </dd>
    </dl>
  </section>
)

export const OneQueue = ({ name }: { readonly name: string }) => {
  const asked = useLive<AmqpQueueDetails>(["amqp", "details", "queues", name])
  const history = useLive<AmqpQueueHistory>(["amqp", "details", "queues", name, "history"])
  const consumers = useLive<ReadonlyArray<AmqpConnectionSummary>>(["amqp-connections"], { queue: name })
  const queue = asked.data
  return (
    <>
      <ItemHead place="queues" all="All queues" name={name}>
        {queue && <RouteLink to={["amqp", "", name]} />}
        {queue && <QueueActs queue={queue} done={asked.reload} deleted={() => location.assign("#/queues")} />}
      </ItemHead>
      <Problem of={queue?.available === false ? "The storage of this queue is unavailable." : asked} />
      {queue === undefined ? null : (
        <>
          <Figures
            of={[
              ["Ready", number(queue.ready)],
              ["Unacked", number(queue.unacknowledged)],
              ["Ready size", queue.readyBytes === undefined ? "–" : bytes(queue.readyBytes)],
              ["Consumers", number(queue.consumers)],
              ["Acked/s", rate(queue.rates.acknowledged)],
              ["Redelivered/s", rate(queue.rates.redelivered)],
              ["Node", <Name key="node" text={queue.node} />]
            ]}
          />
          <div class="charts">
            <QueueCharts queue={queue} history={history.data} />
            <Settings queue={queue} />
          </div>
          {queue.topic === undefined ? (
            <QueueMessages queue={queue} changed={asked.reload} />
          ) : (
            <p>
              The messages of this stream are in the topic <NameLink place="topics" name={queue.topic} />.
            </p>
          )}
          <Publish exchange="" routingKey={name} done={asked.reload} />
          <Consumers of={consumers.data} shows="connection" />
          <Problem of={consumers} />
          <Bindings destination={name} />
        </>
      )}
    </>
  )
}
