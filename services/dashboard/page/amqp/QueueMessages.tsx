/**
 * The messages of a queue: peeking at them, and sending dead letters back.
 */
import type { AmqpMessageView, AmqpQueueDetails, AmqpSentBack } from "@effectmq/schemas/admin/AmqpDetails"
import { useEffect, useState } from "preact/hooks"
import { useResult } from "../action.js"
import { call, changeCount } from "../api.js"
import { Act } from "../ask.js"
import { Content } from "../content/Content.js"
import { bytesOf } from "../content/formats.js"
import { Headers, pairsOf } from "../details.js"
import { count, short } from "../text.js"
import { Name, NameLink, Problem, Table } from "../ui.js"

const peekedMax = 50
const sentBackMax = 10_000

type Peeked = AmqpMessageView & { readonly position: number }

const Death = ({ of }: { readonly of: AmqpMessageView }) => {
  const { "x-last-death-queue": queue, "x-last-death-reason": reason } = of.properties.headers ?? {}
  return typeof queue !== "string" || typeof reason !== "string" ? null : (
    <div class="pair quiet">
      Dead letter of <NameLink place="queues" name={queue} />: <Name text={reason} />
    </div>
  )
}

const propertiesOf = ({ properties: { headers = {}, ...properties } }: AmqpMessageView) => [
  ...pairsOf(properties),
  ...pairsOf(headers)
]

/** A message has no id, so it is found again by its position, size and beginning. */
const wholePayload = async (path: ReadonlyArray<string>, { payload, payloadBytes, position }: Peeked): Promise<Uint8Array> => {
  const [found] = await call<ReadonlyArray<AmqpMessageView>>([...path, "messages"], { query: { limit: position, whole: "true" } })
  const whole = bytesOf(found?.payload ?? "")
  if (whole.length === payloadBytes && bytesOf(payload).every((byte, at) => byte === whole[at])) return whole
  throw new Error("the message has moved or left the queue: peek again")
}

const reportOf = ({ kept, left, sent }: AmqpSentBack): string =>
  [
    ...sent.map(({ messages, queue }) => `Sent ${count(messages, "message")} back to ${short(queue)}.`),
    ...kept.map(({ messages, reason }) => `Kept ${count(messages, "message")}: ${short(reason)}.`),
    `${count(left, "message")} left.`
  ].join(" ")

export const QueueMessages = ({ queue, changed }: { readonly queue: AmqpQueueDetails; readonly changed: () => void }) => {
  const [peeked, setPeeked] = useState<ReadonlyArray<Peeked>>()
  const [problem, setProblem] = useState<string>()
  const [report, setReport] = useResult<string>()
  const path = ["amqp", "queues", queue.name]
  const peek = () =>
    call<ReadonlyArray<AmqpMessageView>>([...path, "messages"], { query: { limit: peekedMax } }).then(
      (messages) => {
        setPeeked(messages.map((message, at) => ({ ...message, position: at + 1 })))
        setProblem(undefined)
      },
      (error: Error) => {
        setPeeked(undefined)
        setProblem(error.message)
      }
    )
  // A purge, a publish or any other change on this page may have changed the head of the queue.
  useEffect(() => {
    if (peeked !== undefined) void peek()
  }, [changeCount.value])
  return (
    <section aria-labelledby="messages">
      <div class="section-head">
        <h2 id="messages">Messages</h2>
        <div class="acts">
          <button type="button" class="small" onClick={() => void peek()}>
            Peek
          </button>
          <Act
            label="Send dead letters back"
            question={`Send the dead letters in ${short(queue.name)} back to the queues they came from? Those that cannot be sent stay here.`}
            act={async () =>
              setReport(reportOf(await call([...path, "send-back"], { method: "POST", body: { count: sentBackMax } })))
            }
            done={changed}
          />
        </div>
      </div>
      {peeked !== undefined && (queue.ready ?? 0) > peeked.length ? (
        <p class="quiet">
          Showing the first {peeked.length} of {count(queue.ready ?? 0, "ready message")}.
        </p>
      ) : null}
      {report === undefined ? null : <p role="status">{report}</p>}
      <Problem of={problem} />
      {peeked === undefined ? (
        <p class="quiet">Peek shows the next {peekedMax} ready messages without removing, reordering or marking them.</p>
      ) : (
        <Table<Peeked>
          label="Message list"
          items={peeked}
          id={(each) => each.position}
          none="No messages are ready."
          columns={[
            { head: "Position", cell: (each) => each.position },
            { head: "Exchange", cell: (each) => (each.exchange === "" ? "(default)" : <Name text={each.exchange} />) },
            { head: "Routing key", cell: (each) => <Name text={each.routingKey} /> },
            {
              head: "Payload",
              cell: (each) => (
                <>
                  <Content
                    key={each.payload}
                    bytes={bytesOf(each.payload)}
                    sizeBytes={each.payloadBytes}
                    loadWhole={() => wholePayload(path, each)}
                    fileName={`message-${each.position}`}
                  />
                  <Death of={each} />
                </>
              )
            },
            { head: "Properties", cell: (each) => <Headers of={propertiesOf(each)} /> },
            { head: "Redelivered", cell: (each) => (each.redelivered ? "yes" : "no") }
          ]}
        />
      )}
    </section>
  )
}
