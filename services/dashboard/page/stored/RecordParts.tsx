/**
 * The key, value and headers of a record in the record browser, and the file that saves a page of records.
 */
import type { BrowsedRecord, DecodedValue, RecordPage } from "@effectmq/schemas/admin/Records"
import { call } from "../api.js"
import { Content } from "../content/Content.js"
import { bytesOf, bytesOfPart, type Format, hexOf, textOf } from "../content/formats.js"
import { saveFile } from "../content/saveFile.js"
import { Headers } from "../details.js"
import { utf8Of } from "../text.js"
import { Name } from "../ui.js"

const wholeOf = async (topic: string, record: BrowsedRecord): Promise<BrowsedRecord> => {
  if (record.isCut !== true) return record
  const { offset, partition } = record
  const to = `${",".repeat(partition)}${offset + 1}`
  const query = { partition, offset, to, end: "oldest", whole: "true" }
  const { records, unavailable } = await call<RecordPage>(["records", topic], { query })
  if (records[0]?.offset === offset) return records[0]
  throw new Error(
    `offset ${offset} of partition ${partition} cannot be read: ${unavailable[0]?.reason ?? "it was deleted meanwhile"}`
  )
}

interface Part {
  readonly bytes: Uint8Array | null
  readonly sizeBytes: number | undefined
  readonly decoded: DecodedValue | undefined
}

const partsOf = (record: BrowsedRecord): Record<"key" | "value", Part> => ({
  key: {
    bytes: record.key === null ? null : bytesOfPart(record.key, record.keyBase64),
    sizeBytes: record.keyBytes,
    decoded: record.decodedKey
  },
  value: {
    bytes: record.valueBase64 === null ? null : bytesOf(record.valueBase64),
    sizeBytes: record.valueBytes,
    decoded: record.decoded
  }
})

interface PartProps {
  readonly topic: string
  readonly record: BrowsedRecord
  readonly part: "key" | "value"
  readonly format: Format
}

/** A schema applies only with the format `auto`. The other formats show the stored bytes. */
export const RecordPart = ({ format, part, record, topic }: PartProps) => {
  const { bytes, decoded, sizeBytes } = partsOf(record)[part]
  if (bytes === null) return <span class="quiet">{part === "key" ? "none" : "(no value)"}</span>
  const json = format === "auto" ? decoded?.json : undefined
  const loadWhole = async () => {
    const whole = partsOf(await wholeOf(topic, record))[part]
    return json === undefined ? (whole.bytes ?? bytes) : utf8Of(whole.decoded?.json ?? json)
  }
  return (
    <>
      <Content
        key={format}
        {...(json === undefined ? { bytes, sizeBytes } : { bytes: utf8Of(json), isSizeUnknown: record.isCut === true })}
        loadWhole={loadWhole}
        format={format}
        fileName={`${topic}-${record.partition}-${record.offset}.${part}${json === undefined ? "" : ".json"}`}
      />
      {decoded === undefined || format !== "auto" ? null : (
        <div class={decoded.error === undefined ? "pair quiet" : "pair problem"}>
          <Name
            text={decoded.error === undefined ? `schema ${decoded.schema}` : `Invalid for ${decoded.schema}: ${decoded.error}`}
          />
        </div>
      )}
    </>
  )
}

export const RecordHeaders = ({ record }: { readonly record: BrowsedRecord }) => (
  <Headers
    of={record.headers.map(({ name, value, valueBase64 }) => ({
      name,
      value: valueBase64 === undefined ? value : `0x${hexOf(bytesOf(valueBase64), "")}`
    }))}
  />
)

/** Text stays readable, and binary parts are saved in Base64. */
const savedForm = ({
  decoded,
  decodedKey,
  headers,
  key,
  keyBase64,
  offset,
  partition,
  timestampMs,
  valueBase64
}: BrowsedRecord) => {
  const value = valueBase64 === null ? null : textOf(bytesOf(valueBase64))
  return {
    partition,
    offset,
    timestampMs,
    ...(keyBase64 === undefined ? { key } : { keyBase64 }),
    decodedKey: decodedKey?.json,
    ...(value === undefined ? { valueBase64 } : { value }),
    decodedValue: decoded?.json,
    headers: headers.map(({ name, value, valueBase64 }) => (valueBase64 === undefined ? { name, value } : { name, valueBase64 }))
  }
}

/** Saves one line of JSON for each record. Records that the page has cut are fetched whole. */
export const saveRecords = async (topic: string, records: ReadonlyArray<BrowsedRecord>): Promise<void> => {
  const lines: Array<string> = []
  for (const record of records) lines.push(`${JSON.stringify(savedForm(await wholeOf(topic, record)))}\n`)
  saveFile(`${topic}.jsonl`, lines.join(""))
}
