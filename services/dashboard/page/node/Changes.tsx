/**
 * What changed: what people did, alarms that came and went, and starts of the node. A few rows on the first page, all of it on its own.
 */
import type { AlarmList } from "@effectmq/schemas/admin/Alarms"
import type { ChangeSummary } from "@effectmq/schemas/admin/Changes"
import type { Status } from "@effectmq/schemas/admin/Status"
import { SaveCsv } from "../SaveCsv.js"
import { useLive } from "../live.js"
import { date, visible } from "../text.js"
import { Ago, Problem, Table } from "../ui.js"
import { changeWords } from "./changeWords.js"
import { Panel } from "./Panel.js"

interface Happening {
  readonly atMs: number
  readonly what: string
  readonly by: string
}

const happeningsOf = (
  changes: ReadonlyArray<ChangeSummary>,
  alarms: typeof AlarmList.Type | undefined,
  status: Status | undefined
): ReadonlyArray<Happening> => {
  const all: Array<Happening> = changes.map((change) => ({ atMs: change.atMs, what: changeWords(change), by: change.by }))
  for (const { clearedAtMs, message, raisedAtMs } of [...(alarms?.active ?? []), ...(alarms?.history ?? [])]) {
    all.push({ atMs: raisedAtMs, what: `alarm: ${visible(message)}`, by: "the broker" })
    if (clearedAtMs !== null) all.push({ atMs: clearedAtMs, what: `alarm cleared: ${visible(message)}`, by: "the broker" })
  }
  if (status !== undefined) all.push({ atMs: status.startedAtMs, what: `node ${status.nodeId} started`, by: "the broker" })
  return all.sort((left, right) => right.atMs - left.atMs)
}

const useHappenings = (limit: number) => {
  const changes = useLive<ReadonlyArray<ChangeSummary>>(["changes"], { limit })
  const alarms = useLive<typeof AlarmList.Type>(["alarms"])
  const status = useLive<Status>(["status"])
  const happenings = changes.data === undefined ? undefined : happeningsOf(changes.data, alarms.data, status.data)
  return { happenings, error: changes.error }
}

const idOf = ({ atMs, what }: Happening) => `${atMs} ${what}`

const shownMax = 6

export const Changed = () => (
  <Panel
    title="Recent changes"
    rows={useHappenings(shownMax)
      .happenings?.slice(0, shownMax)
      .map((each) => ({ id: idOf(each), what: each.what, detail: each.by, value: <Ago ms={each.atMs} /> }))}
    none="No changes since the node started."
    more={<a href="#/changes">All changes</a>}
  />
)

export const Changes = () => {
  const { error, happenings } = useHappenings(500)
  return (
    <>
      <p class="quiet">Changes since the nodes started. The audit log keeps older ones.</p>
      <div class="row">
        <SaveCsv
          name="changes.csv"
          heads={["when", "what", "by"]}
          rows={happenings?.map(({ atMs, by, what }) => [new Date(atMs).toISOString(), what, by])}
        />
      </div>
      <Problem of={error} />
      <Table<Happening>
        label="Changes"
        items={happenings}
        id={idOf}
        none="No changes since the node started."
        columns={[
          { head: "Time", cell: (each) => date(each.atMs) },
          { head: "Change", cell: (each) => <bdi>{each.what}</bdi> },
          { head: "By", cell: (each) => visible(each.by) }
        ]}
      />
    </>
  )
}
