/**
 * What changed: what people did, alarms that came and went, and starts of the node. A few rows on the first page, all of it on its own.
 */
import type { AlarmList } from "@effectmq/schemas/admin/Alarms"
import { changedValueText } from "@effectmq/schemas/admin/changedValueText"
import type { ChangedValue, ChangeSummary } from "@effectmq/schemas/admin/Changes"
import type { Status } from "@effectmq/schemas/admin/Status"
import { SaveCsv } from "../SaveCsv.js"
import { Headers } from "../details.js"
import { useLive } from "../live.js"
import { date, number, visible } from "../text.js"
import { Ago, Problem, Table } from "../ui.js"
import { changeWords } from "./changeWords.js"
import { Panel } from "./Panel.js"

interface Happening {
  readonly atMs: number
  readonly what: string
  readonly by: string
  readonly tenant?: string
  readonly values?: ReadonlyArray<ChangedValue> | undefined
}

const happeningsOf = (
  changes: ReadonlyArray<ChangeSummary>,
  alarms: typeof AlarmList.Type | undefined,
  status: Status | undefined
): ReadonlyArray<Happening> => {
  const all: Array<Happening> = changes.map((change) => ({ ...change, what: changeWords(change) }))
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

const valuesText = ({ values = [] }: Happening): string => values.map(changedValueText).join("; ")

const idOf = (each: Happening) => `${each.atMs} ${each.tenant} ${each.what} ${valuesText(each)}`

const Values = ({ of = [] }: { readonly of: Happening["values"] }) => (
  <Headers of={of.map(({ after = "none", before = "none", field }) => ({ name: field, value: `${before} → ${after}` }))} />
)

const shownMax = 6

export const Changed = () => (
  <Panel
    title="Recent changes"
    rows={useHappenings(shownMax)
      .happenings?.slice(0, shownMax)
      .map((each) => ({ id: idOf(each), what: each.what, detail: each.by, value: <Ago ms={each.atMs} /> }))}
    none="No changes."
    more={<a href="#/changes">All changes</a>}
  />
)

const listedMax = 1000

export const Changes = () => {
  const { error, happenings } = useHappenings(listedMax)
  return (
    <>
      <p class="quiet">
        The latest {number(listedMax)} changes of the nodes that are running. To keep older ones, set audit.enabled. Alarms are
        listed since the nodes started.
      </p>
      <div class="row">
        <SaveCsv
          name="changes.csv"
          heads={["when", "what", "by", "tenant", "values"]}
          rows={happenings?.map((each) => [
            new Date(each.atMs).toISOString(),
            each.what,
            each.by,
            each.tenant ?? "",
            valuesText(each)
          ])}
        />
      </div>
      <Problem of={error} />
      <Table<Happening>
        label="Changes"
        items={happenings}
        id={idOf}
        none="No changes."
        columns={[
          { head: "Time", cell: (each) => date(each.atMs) },
          { head: "Change", cell: (each) => <bdi>{each.what}</bdi> },
          { head: "Old and new values", cell: (each) => <Values of={each.values} /> },
          { head: "Tenant", cell: (each) => visible(each.tenant ?? "") },
          { head: "By", cell: (each) => visible(each.by) }
        ]}
      />
    </>
  )
}
