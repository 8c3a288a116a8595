/**
 * The form that resets the offsets of a consumer group, for Kafka and RocketMQ. It shows how each offset would move, and asks.
 */
import type { OffsetChange, ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import { confirmationOf, resetSummary, skippedBy } from "@effectmq/schemas/admin/offsetReset"
import { call } from "./api.js"
import { ask } from "./ask.js"
import { useMayChange } from "./rights.js"
import { count, number, short, timeMsOf } from "./text.js"
import { Form, InputField, Name, Table } from "./ui.js"

const changesShownMax = 100

const targetOf = (text: string): ResetGroupBody => {
  if (text === "earliest" || text === "latest") return { to: text }
  if (/^\d{1,15}$/.test(text)) return { to: Number(text) }
  if (/^[+-]\d{1,15}$/.test(text)) return { shift: Number(text) }
  const timeMs = timeMsOf(text)
  if (timeMs !== undefined) return { timeMs }
  throw new Error("expected earliest, latest, an offset, a shift such as +1 or -100, or a time such as 2026-01-31 12:00")
}

const effectOf = (skipped: number): string =>
  skipped === 0 ? "none" : `${skipped > 0 ? "skips" : "repeats"} ${number(Math.abs(skipped))}`

const Preview = ({ changes }: { readonly changes: ReadonlyArray<OffsetChange> }) => (
  <>
    <Table<OffsetChange>
      label="New offsets"
      items={changes.toSorted((left, right) => Math.abs(skippedBy(right)) - Math.abs(skippedBy(left))).slice(0, changesShownMax)}
      id={(each) => `${each.topic} ${each.partition}`}
      none="The group has no offsets. Name a topic."
      columns={[
        { head: "Topic", cell: (each) => <Name text={each.topic} /> },
        { head: "Partition", cell: (each) => each.partition, right: true },
        { head: "Offset", cell: (each) => number(each.offset ?? undefined), right: true },
        { head: "New offset", cell: (each) => number(each.newOffset), right: true },
        { head: "Effect", cell: (each) => effectOf(skippedBy(each)), right: true }
      ]}
    />
    <p class="quiet">
      {changes.length > changesShownMax
        ? `Not shown: ${count(changes.length - changesShownMax, "partition")} with smaller changes. `
        : ""}
      Exactly these offsets are set, unless the group moves meanwhile. The old offsets are not kept.
    </p>
  </>
)

interface ResetProps {
  /** The group's path in the admin API. */
  readonly group: readonly [resource: string, name: string]
  readonly topics: ReadonlyArray<string>
  readonly hasMembers: boolean
  readonly done: () => void
}

export const ResetOffsets = ({ done, group, hasMembers, topics }: ResetProps) => {
  if (!useMayChange()) return null
  const send = async (field: (name: string) => string) => {
    const partitions = field("partitions").match(/\d+/g)?.map(Number)
    const body = {
      topic: field("topic").trim() || undefined,
      only: partitions && { partitions },
      ...targetOf(field("to").trim())
    }
    const changes = await call<ReadonlyArray<OffsetChange>>([...group, "reset", "preview"], { method: "POST", body })
    return ask({
      label: "Reset offsets",
      question: `Reset the offsets of ${short(group[1])}? ${resetSummary(changes)}`,
      details: <Preview changes={changes} />,
      act: () => call([...group, "reset"], { method: "POST", body: { ...body, confirmed: confirmationOf(changes) } }),
      done
    })
  }
  return (
    <>
      <h2>Reset offsets</h2>
      {hasMembers ? (
        <p class="quiet">Stop the group's consumers to reset or shift its offsets.</p>
      ) : (
        <>
          <Form label="Preview" send={send}>
            <InputField label="Topic" name="topic" list="group-topics" placeholder="all" autocomplete="off" />
            <InputField
              label="Partitions"
              name="partitions"
              placeholder="all"
              pattern=" *\d+([, ]+\d+)* *"
              title="Numbers, such as 0, 2"
              autocomplete="off"
            />
            <InputField label="To earliest, latest, an offset, a shift or a time" name="to" required autocomplete="off" />
          </Form>
          <datalist id="group-topics">
            {[...new Set(topics)].map((topic) => (
              <option key={topic} value={topic} />
            ))}
          </datalist>
          <p class="quiet">
            To skip one record, name its topic and partition and enter <code>+1</code>. <code>-100</code> reads a hundred records
            again. A time such as <code>2026-01-31 12:00</code> is in your time zone.
          </p>
        </>
      )}
    </>
  )
}
