/**
 * The dead letters of a connector: a link to them, and a button that sends them to its target again.
 */
import { notAllSent } from "@effectmq/schemas/admin/AdminError"
import type { ConnectorView, Resent } from "@effectmq/schemas/admin/Rules"
import type { TopicPartition } from "@effectmq/schemas/admin/Topics"
import { useResult } from "../action.js"
import { tenant } from "../address.js"
import { call, Refused } from "../api.js"
import { Act } from "../ask.js"
import { useLive } from "../live.js"
import { count, short } from "../text.js"
import { NameLink, Problem } from "../ui.js"

/** A request that has skipped records has also sent others, and says where to continue. */
const countsOf = (error: unknown): Promise<Resent> =>
  error instanceof Refused && error.error === notAllSent ? Promise.resolve(error.answer as Resent) : Promise.reject(error)

/** Sends the dead letters up to these end offsets, which the question has counted. */
const resend = async (name: string, partitions: ReadonlyArray<TopicPartition>): Promise<string> => {
  const query = { tenant: tenant.peek() }
  const answers: Array<Resent> = []
  for (const { endOffset, partition, startOffset } of partitions) {
    for (let fromOffset = startOffset; fromOffset < endOffset; fromOffset = answers[answers.length - 1].nextOffset) {
      const body = { partition, fromOffset, beforeOffset: endOffset }
      answers.push(
        await call<Resent>(["connector-dead-letters", name, "resend"], { method: "POST", query, body }).catch(countsOf)
      )
    }
  }
  const [sent, rejected, kept, skipped] = (["sent", "rejected", "kept", "skipped"] as const).map((key) =>
    answers.reduce((sum, one) => sum + one[key], 0)
  )
  const report = [
    `Sent ${count(sent, "message")}.`,
    rejected > 0 && `The target rejected ${count(rejected, "message")} again.`,
    kept > 0 && `Left out ${count(kept, "record")} of other jobs.`
  ]
    .filter(Boolean)
    .join(" ")
  if (skipped > 0)
    throw new Error(`${count(skipped, "record")} of this connector cannot be sent, and stayed in the topic. ${report}`)
  return report
}

export const DeadLetters = ({ connector: { name, options } }: { readonly connector: ConnectorView }) => {
  const own = `connector.${name}.dead`
  const topic = options.deadLetterTopic ?? own
  const partitions = useLive<ReadonlyArray<TopicPartition>>(["topics", topic, "partitions"])
  const [report, setReport] = useResult<string>()
  const records = partitions.data?.reduce((sum, { endOffset, startOffset }) => sum + endOffset - startOffset, 0) ?? 0
  const fate = topic === own ? "They are then removed from" : "They also stay in"
  return (
    <section aria-labelledby="dead-letters">
      <h2 id="dead-letters">Dead letters</h2>
      {partitions.isMissing ? <p class="quiet">No dead letters.</p> : <Problem of={partitions} />}
      {partitions.data && (
        <div class="row default">
          <span>
            {count(records, "record")} in <NameLink place="topics" name={topic} />
          </span>
          {records === 0 ? null : (
            <Act
              label="Send again"
              question={`Send the dead letters of ${name} among these ${count(records, "record")} to its target again? No other reader gets them. They arrive after newer messages, which they may overwrite. ${fate} ${short(topic)}.`}
              act={async () => setReport(await resend(name, partitions.data ?? []))}
              done={partitions.reload}
            />
          )}
        </div>
      )}
      {report && <p role="status">{report}</p>}
    </section>
  )
}
