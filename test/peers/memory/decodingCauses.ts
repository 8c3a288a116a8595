/**
 * Payloads whose decoded values take many times their size. A binding checks them, a rule decodes them, and an export reads them.
 */
import type { Cause } from "./Cause.js"
import { isExported } from "./exportCauses.js"

interface DenseFormat {
  readonly type: "AVRO" | "PROTOBUF" | "JSON"
  readonly schema: string
  /** A payload whose field `items` has so many elements. */
  payloadOf(count: number): Buffer
  readonly itemBytes: number
}

const varint = (value: number): Array<number> => (value < 128 ? [value] : [(value % 128) + 128, ...varint(value >>> 7)])

const avro = (items: object): DenseFormat => ({
  type: "AVRO",
  schema: JSON.stringify({ type: "record", name: "Dense", fields: [{ name: "items", type: { type: "array", items } }] }),
  payloadOf: (count) => Buffer.concat([Buffer.from(varint(2 * count)), Buffer.alloc(count + 1)]),
  itemBytes: 1
})

const formats: ReadonlyArray<DenseFormat> = [
  avro({ type: "long", logicalType: "timestamp-millis" }),
  avro({ type: "bytes" }),
  {
    type: "PROTOBUF",
    schema: 'syntax = "proto3"; message Dense { repeated Item items = 1; } message Item { repeated int32 a = 1; }',
    payloadOf: (count) => Buffer.alloc(2 * count, Buffer.of(0x0a, 0)),
    itemBytes: 2
  },
  { type: "JSON", schema: "{}", payloadOf: (count) => Buffer.from(`{"items":[${"{},".repeat(count - 1)}{}]}`), itemBytes: 3 }
]

/** The larger payloads may fail, and the rule must still handle later ones. */
const densePayloads =
  ({ itemBytes, payloadOf, schema, type }: DenseFormat): Cause =>
  async (world) => {
    const topic = world.newName()
    const subject = `${topic}-value`
    await world.admin("POST", `schemas/${subject}/versions`, { type, schema })
    await world.admin("PUT", `topics/${topic}`, { partitions: 1, mqttFilter: topic })
    await world.admin("PUT", `schema-bindings/topic/${topic}`, { subject, framing: "bare", onInvalid: "count" })
    const decoded = type === "JSON" ? "payload" : `schema_decode('${subject}', payload, 'bare')`
    const sql = `SELECT ${decoded} AS value, length(value.items) AS count FROM "${topic}"`
    await world.admin("PUT", `rules/${topic}`, {
      sql,
      actions: [{ to: "mqtt", topic: `${topic}n`, payload: "${count}", qos: 1 }]
    })
    const [client, counts] = [await world.mqtt(), new Set<number>()]
    await client.on("message", (_, count) => counts.add(Number(count))).subscribeAsync(`${topic}n`, { qos: 1 })
    const publish = (count: number) => client.publishAsync(topic, payloadOf(count), { qos: 1 })
    const sizes = [30_000, 60_000, 120_000, 250_000, 500_000, 1_000_000].flatMap((bytes) => [bytes, bytes, bytes])
    for (const bytes of sizes) await publish(Math.floor(bytes / itemBytes))
    return async () => {
      await publish(1)
      await world.until(() => counts.has(30_000 / itemBytes) && counts.has(1), "the rule has handled the smaller payloads")
      await isExported(world, topic, sizes.length + 1)
      for (const path of [`rules/${topic}`, `schema-bindings/topic/${topic}`, `topics/${topic}`])
        await world.admin("DELETE", path)
    }
  }

export const densePayloadsOfEveryFormat: Cause = async (world) => {
  for (const format of formats.slice(1)) await (await densePayloads(format)(world))()
  return densePayloads(formats[0])(world)
}
