/**
 * The fields of the form for each type of connector, and the way between them and a connector's options.
 */
import type { StartAt } from "@effectmq/schemas/admin/Rules"
import type { ConnectorOptions } from "@effectmq/schemas/metadata/Connector"
import { tableOf } from "../amqp/table.js"
import { timeMsOf } from "../text.js"
import type { Fields } from "../ui.js"

type Input = readonly [path: string, label: string, placeholder?: string]

const source: ReadonlyArray<Input> = [
  ["topic", "Stored topic"],
  ["filter", "or MQTT filter", "empty: fed by rules"]
]

const s3: ReadonlyArray<Input> = [
  ["s3.endpoint", "S3 endpoint", "https://s3.eu-west-1.amazonaws.com"],
  ["s3.region", "Region"],
  ["s3.bucket", "Bucket"],
  ["s3.prefix", "Prefix", "none"],
  ["s3.accessKeyId", "Access key"],
  ["s3.secretAccessKey", "Secret key"]
]

export const secretPaths: ReadonlySet<string> = new Set(["s3.secretAccessKey", "iceberg.token"])

/** The first word of a key is the connector's type. */
export const inputsByType: Readonly<Record<string, ReadonlyArray<Input>>> = {
  webhook: [["url", "URL", "https://"], ["headers", "Headers (JSON)", '{"authorization": "Bearer …"}'], ...source],
  mqtt: [
    ["url", "URL", "mqtt://user:password@host"],
    ["filter", "Filter to send"],
    ["subscribe", "Filter to subscribe to"]
  ],
  shovel: [
    ["from.url", "From URL", "this broker"],
    ["from.queue", "From queue"],
    ["to.url", "To URL", "this broker"],
    ["to.queue", "To queue"]
  ],
  parquet: [["folder", "Folder", "/var/lib/history"], ...source],
  "parquet in S3": [...s3, ...source],
  "parquet in Iceberg": [
    ["iceberg.catalog", "Catalog URL", "https://"],
    ["iceberg.table", "Table", "namespace.name"],
    ["iceberg.warehouse", "Warehouse", "none"],
    ["iceberg.token", "Catalog token", "none"],
    ...s3,
    ...source
  ],
  postgres: [["url", "URL", "postgres://user:password@host/database"], ["table", "Table"], ...source],
  kafka: [
    ["url", "URL", "kafka://host:9092"],
    ["remoteTopic", "Remote topic"],
    ["intoTopic", "Copy it into", "empty: send to it"],
    ...source
  ]
}

type Table = Readonly<Record<string, unknown>>

const isTable = (value: unknown): value is Table => typeof value === "object" && value !== null && !Array.isArray(value)

export const formTypeOf = (options: ConnectorOptions): string => {
  if (options.type !== "parquet") return options.type
  return options.iceberg !== undefined ? "parquet in Iceberg" : options.s3 === undefined ? "parquet" : "parquet in S3"
}

const valueAt = (options: Table, path: string): unknown =>
  path.split(".").reduce<unknown>((table, key) => (isTable(table) ? table[key] : undefined), options)

/** An undefined value removes the option, and also its table if that is then empty. */
const withValue = (options: Table, path: string, value: unknown): Table => {
  const [key, below] = path.split(".")
  const { [key]: old, ...others } = options
  const next = below === undefined ? value : withValue(isTable(old) ? old : {}, below, value)
  return next === undefined || (isTable(next) && Object.keys(next).length === 0) ? others : { ...others, [key]: next }
}

/** The text of an option in its field. It is undefined for a list that does not fit into one. */
const textOf = (value: unknown): string | undefined => {
  if (Array.isArray(value)) return value.length > 1 ? undefined : String(value[0] ?? "")
  return isTable(value) ? JSON.stringify(value) : String(value ?? "")
}

/** Divides the options into the texts of the fields, and the rest as JSON. */
export const textsOf = ({ isPaused: _, type: __, ...options }: Table, inputs: ReadonlyArray<Input>) => {
  const textsByPath = new Map(inputs.map(([path]) => [path, textOf(valueAt(options, path))]))
  const rest = [...textsByPath].reduce<Table>(
    (left, [path, text]) => (text === undefined ? left : withValue(left, path, undefined)),
    options
  )
  return { textsByPath, rest: Object.keys(rest).length === 0 ? "" : JSON.stringify(rest, undefined, 2) }
}

export const optionsOf = (formType: string, field: Fields): Table => {
  let options: Table = { ...tableOf(field("rest")), type: formType.split(" ")[0] }
  for (const [path] of inputsByType[formType]) {
    const text = field(path)
    if (text !== "") options = withValue(options, path, path === "headers" ? tableOf(text) : path === "subscribe" ? [text] : text)
  }
  // These are required, but empty if a catalog chooses the location or the node has its own credentials.
  const { s3 } = options
  return isTable(s3) ? { ...options, s3: { bucket: "", accessKeyId: "", secretAccessKey: "", ...s3 } } : options
}

export const startOf = (text: string): StartAt | undefined => {
  if (text === "") return undefined
  if (text === "earliest" || text === "latest") return text
  if (/^\d{1,15}$/.test(text)) return { offset: Number(text) }
  const timeMs = timeMsOf(text)
  if (timeMs === undefined) throw new Error("expected the start earliest, latest, an offset, or a time such as 2026-01-31 12:00")
  return { timeMs }
}

/** The first option that the user has changed around a hidden secret. The broker can keep a secret only if its whole option is unchanged. */
export const halfHiddenIn = (given: Table, shown: unknown): string | undefined => {
  for (const [key, value] of Object.entries(given)) {
    const before = isTable(shown) ? shown[key] : undefined
    const below = isTable(value) ? halfHiddenIn(value, before) : undefined
    if (below !== undefined) return `${key}.${below}`
    if (typeof value === "string" && value.includes("***") && value !== before) return key
  }
  return undefined
}
