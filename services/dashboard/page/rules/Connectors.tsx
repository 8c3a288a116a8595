/**
 * Connectors with their lag; one of them with its charts, options and errors.
 */
import type { ConnectorView } from "@effectmq/schemas/admin/Rules"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { LagCharts } from "../LagCharts.js"
import { useLive } from "../live.js"
import { Options } from "../Options.js"
import { caller } from "../rights.js"
import { Field, Form, InputField, ItemHead, More, Name, NameLink, Problem, Table } from "../ui.js"
import { Errors, figure, jobColumns } from "./status.js"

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

const secretPaths: ReadonlySet<string> = new Set(["s3.secretAccessKey", "iceberg.token"])

/** The first word of a key is the connector's type. */
const inputsByType: Readonly<Record<string, ReadonlyArray<Input>>> = {
  webhook: [["url", "URL", "https://"], ...source],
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

const Add = ({ done }: { readonly done: () => void }) => {
  const [type, setType] = useState("webhook")
  const inputs = inputsByType[type] ?? []
  const send = async (field: (name: string) => string) => {
    const body: Record<string, unknown> = { type: type.split(" ")[0] }
    if (inputs.some(([path]) => path === "s3.bucket")) body["s3"] = { bucket: "", accessKeyId: "", secretAccessKey: "" }
    for (const [path] of inputs) {
      const [name = "", below] = path.split(".")
      const value = field(path)
      if (value !== "")
        body[name] = below !== undefined ? { ...(body[name] as object), [below]: value } : name === "subscribe" ? [value] : value
    }
    await call(["connectors", field("name")], { method: "PUT", body, mustBeNew: true })
    setType("webhook")
    done()
  }
  if (caller.value?.tenant !== undefined) return null
  return (
    <More label="Add a connector">
      <Form label="Add" send={send}>
        <InputField label="Name" name="name" required autocomplete="off" />
        <Field label="Type">
          <select value={type} onChange={({ currentTarget }) => setType(currentTarget.value)}>
            {Object.keys(inputsByType).map((one) => (
              <option key={one}>{one}</option>
            ))}
          </select>
        </Field>
        {inputs.map(([path, label, placeholder]) => (
          <Field key={path} label={label}>
            {secretPaths.has(path) ? (
              <input name={path} placeholder={placeholder} type="password" autocomplete="new-password" />
            ) : (
              <input name={path} placeholder={placeholder} autocomplete="off" />
            )}
          </Field>
        ))}
      </Form>
    </More>
  )
}

export const Connectors = ({ item }: { readonly item: string }) => {
  const connectors = useLive<ReadonlyArray<ConnectorView>>(["connectors"])
  const shown = connectors.data?.filter(({ name }) => item === "" || name === item)
  const one = item === "" ? undefined : shown?.[0]
  const { buttons, state } = jobColumns<ConnectorView>("connector", ({ options }) => options.isPaused === true, connectors.reload)
  return (
    <>
      {item === "" ? null : <ItemHead place="connectors" all="All connectors" name={item} />}
      <Problem of={connectors} />
      <Table<ConnectorView>
        label="Connectors"
        items={shown}
        id={({ name }) => name}
        none={
          item === ""
            ? "No connectors. A connector sends messages to a webhook, another broker, PostgreSQL or Parquet files."
            : "Connector not found."
        }
        columns={[
          { head: "Name", cell: ({ name }) => <NameLink place="connectors" name={name} /> },
          { head: "Type", cell: ({ options }) => options.type },
          state,
          { head: "Source", cell: ({ source }) => <Name text={source} /> },
          { head: "Target", cell: ({ target }) => <Name text={target} /> },
          figure("Sent", "sent"),
          figure("Failed", "failed"),
          figure("Lag", "lag"),
          buttons
        ]}
      />
      {item === "" ? <Add done={connectors.reload} /> : null}
      {one === undefined ? null : (
        <>
          <div class="charts">
            <LagCharts of="connectors" name={one.name} />
            <Options of={one.options} />
          </div>
          <Errors status={one.status} />
        </>
      )}
    </>
  )
}
