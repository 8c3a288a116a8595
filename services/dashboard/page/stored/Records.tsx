/**
 * The records of a topic, of all partitions together: paged, searched, or followed live.
 */
import type { BrowsedRecord, RecordPage } from "@effectmq/schemas/admin/Records"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { useEffect, useState } from "preact/hooks"
import { recordFormats } from "@effectmq/schemas/admin/recordFormats"
import { useChoice, useFilter, useSwitch } from "../address.js"
import { call, type Query } from "../api.js"
import { type Format, keyQuery } from "../content/formats.js"
import { count, instant } from "../text.js"
import { Field, InputField, Problem, Table, useSettled } from "../ui.js"
import { RecordHeaders, RecordPart, saveRecords } from "./RecordParts.js"

const tailMs = 1000
const tailRowsMax = 200

const starts = ["newest", "oldest", "time", "offset"] as const
type Start = (typeof starts)[number]

interface Shown {
  readonly page?: RecordPage
  readonly error?: string
  /** The live tail has left records out. */
  readonly hasSkipped?: boolean
}

const FormatField = (field: { readonly label: string; readonly format: Format; readonly set: (format: string) => void }) => (
  <Field label={field.label}>
    <select value={field.format} onChange={(event) => field.set(event.currentTarget.value)}>
      {recordFormats.map((format) => (
        <option key={format}>{format}</option>
      ))}
    </select>
  </Field>
)

/** The newest of both, which `next` follows. */
const joined = ({ hasSkipped = false, page: before }: Shown, next: RecordPage): Shown =>
  before === undefined
    ? { page: next }
    : {
        page: {
          ...next,
          records: [...next.records, ...before.records].slice(0, tailRowsMax),
          scanned: before.scanned + next.scanned
        },
        hasSkipped:
          hasSkipped || next.from.split(",").some((offset, at) => Number(offset) > Number(before.to.split(",")[at] || offset))
      }

/** One page; or with `isLive` the newest records, and each second those that came since. */
const usePage = (topic: string, query: Query, isLive: boolean, revision: number): Shown => {
  const [shown, setShown] = useState<Shown>({})
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined
    let isOver = false
    let now: Shown = {}
    const load = async () => {
      if (now.page === undefined || !document.hidden) {
        now = await call<RecordPage>(["records", topic], { query: { ...query, ...(now.page && { from: now.page.to }) } }).then(
          (page) => joined(now, page),
          (error: Error) => ({ ...now, error: error.message })
        )
      }
      if (isOver) return
      setShown(now)
      if (isLive) timer = setTimeout(load, tailMs)
    }
    void load()
    return () => {
      isOver = true
      clearTimeout(timer)
    }
  }, [topic, JSON.stringify(query), isLive, revision])
  return shown
}

const startQuery = (start: Start, value: string): Query => {
  if (start === "newest") return {}
  if (start === "oldest" || value === "") return { end: "oldest" }
  return { end: "oldest", ...(start === "time" ? { sinceMs: Math.max(0, new Date(value).getTime()) } : { offset: value }) }
}

/** `revision`: another one reads the page again. */
export const Records = ({ topic, revision }: { readonly topic: Topic; readonly revision: number }) => {
  const [partition, setPartition] = useFilter("partition")
  const [start, setStart] = useChoice("start", starts)
  const [value, setValue] = useFilter("from")
  const [text, setText] = useFilter("contains")
  const [key, setKey] = useFilter("key")
  const [keyFormat, setKeyFormat] = useChoice("keys", recordFormats)
  const [valueFormat, setValueFormat] = useChoice("values", recordFormats)
  const [saveProblem, setSaveProblem] = useState<string>()
  const [isLive, setLive] = useSwitch("live")
  const [turned, setTurned] = useState<{ readonly of: string; readonly query: Query }>()
  const soughtKey = useSettled(key)
  const contains = useSettled(text)
  const search = contains === "" ? {} : { contains, keysAs: keyFormat, valuesAs: valueFormat }
  const filter = { partition: partition || undefined, ...search, ...keyQuery(soughtKey, keyFormat) }
  const first = startQuery(start, useSettled(value))
  const chosen = JSON.stringify([filter, first, isLive, revision])
  const query = { ...filter, ...(isLive ? {} : turned?.of === chosen ? turned.query : first) }
  const { error, hasSkipped, page } = usePage(topic.name, query, isLive, isLive ? 0 : revision)
  const isSearch = contains !== "" || soughtKey !== ""
  const save = () =>
    saveRecords(topic.name, page?.records ?? []).then(
      () => setSaveProblem(undefined),
      (problem: Error) => setSaveProblem(problem.message)
    )
  const turn = (to: Query) => () => setTurned({ of: chosen, query: to })
  return (
    <section aria-labelledby="records">
      <h2 id="records">Records</h2>
      <div class="row">
        <Field label="Partition">
          <select value={partition} onChange={(event) => setPartition(event.currentTarget.value)}>
            <option value="">All</option>
            {Array.from({ length: topic.partitions }, (_, at) => (
              <option key={at}>{at}</option>
            ))}
          </select>
        </Field>
        <Field label="Start at">
          <select
            value={start}
            disabled={isLive}
            onChange={(event) => {
              setStart(event.currentTarget.value)
              setValue("")
            }}
          >
            <option value="newest">Newest</option>
            <option value="oldest">Oldest</option>
            <option value="time">Time</option>
            <option value="offset">Offset</option>
          </select>
        </Field>
        {start === "time" || start === "offset" ? (
          <InputField
            label={start === "time" ? "From time" : "From offset"}
            key={start}
            {...(start === "time" ? { type: "datetime-local" } : { type: "number", min: 0 })}
            step="1"
            defaultValue={value}
            disabled={isLive}
            onInput={(event) => setValue(event.currentTarget.value)}
          />
        ) : null}
        <InputField
          label="Search"
          type="search"
          placeholder="key, header or value"
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
        <InputField
          label="Key equals"
          type="search"
          placeholder="text or number"
          value={key}
          onInput={(event) => setKey(event.currentTarget.value)}
        />
      </div>
      <div class="row">
        <FormatField label="Keys as" format={keyFormat} set={setKeyFormat} />
        <FormatField label="Values as" format={valueFormat} set={setValueFormat} />
        <button type="button" disabled={(page?.records.length ?? 0) === 0} onClick={save}>
          Save as JSON
        </button>
        <button type="button" aria-pressed={isLive} onClick={() => setLive(!isLive)}>
          Live tail
        </button>
        {isLive ? null : (
          <nav class="acts apart" aria-label="Pages">
            <button type="button" disabled={page?.hasNewer !== true} onClick={turn({ end: "oldest", from: page?.to })}>
              Newer
            </button>
            <button type="button" disabled={page?.hasOlder !== true} onClick={turn({ to: page?.from })}>
              Older
            </button>
          </nav>
        )}
      </div>
      <Problem of={error ?? saveProblem} />
      <Problem
        of={page?.unavailable.map((one) => `Partition ${one.partition} is unavailable: ${one.reason}.`).join(" ") || undefined}
      />
      {page === undefined || !(isSearch || isLive) ? null : (
        <p class="quiet" role="status">
          {isSearch ? `Searched ${count(page.scanned, "record")}. ` : ""}
          {isLive
            ? `Showing up to ${tailRowsMax} of the newest. `
            : page.hasOlder || page.hasNewer
              ? "Older and Newer continue the search."
              : ""}
          {hasSkipped === true ? "Records arrive faster than they are shown: some were skipped." : ""}
        </p>
      )}
      {error !== undefined && page === undefined ? null : (
        <Table<BrowsedRecord>
          label="Record list"
          items={page?.records}
          id={(each) => `${each.partition} ${each.offset}`}
          none={isSearch ? "No matches." : "No records."}
          columns={[
            { head: "Time", cell: (each) => <time>{instant(each.timestampMs)}</time> },
            { head: "Partition", cell: (each) => each.partition, right: true },
            { head: "Offset", cell: (each) => each.offset, right: true },
            { head: "Key", cell: (each) => <RecordPart topic={topic.name} record={each} part="key" format={keyFormat} /> },
            {
              head: "Value",
              cell: (each) => <RecordPart topic={topic.name} record={each} part="value" format={valueFormat} />,
              wide: true
            },
            { head: "Headers", cell: (each) => <RecordHeaders record={each} /> }
          ]}
        />
      )}
    </section>
  )
}
