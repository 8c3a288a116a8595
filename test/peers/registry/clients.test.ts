/**
 * Confluent's Node and Python clients, and the one of KafkaJS, against the registry and through bound topics: each reads what the others wrote.
 */
import { execFile } from "node:child_process"
import { createRequire } from "node:module"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { parseSchema } from "@effectmq/registry/formats/parseSchema"
import { Kafka, logLevel, Partitioners } from "kafkajs"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { clientsOf } from "../../conformance/PipelineClients.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { installed } from "../installs.mjs"

const require = createRequire(join(installed("registry-node"), "package.json"))
const Confluent = require("@confluentinc/schemaregistry")
const KafkaJs = require("@kafkajs/confluent-schema-registry")
const protobuf = require("@bufbuild/protobuf")
const wellKnown = require("@bufbuild/protobuf/wkt")

const fields = [
  { name: "device", type: "string" },
  { name: "celsius", type: "double" }
]
const avro = JSON.stringify({ type: "record", name: "Reading", namespace: "lab", fields })
const json = JSON.stringify({
  title: "Reading",
  type: "object",
  properties: { device: { type: "string" }, celsius: { type: "number" } }
})
const unit = 'syntax = "proto3"; package lab; message Unit { string symbol = 1; }'
const proto = `syntax = "proto3"; package lab; import "unit.proto"; import "google/protobuf/timestamp.proto";
  message Reading { string device = 1; double celsius = 2; Unit unit = 3; google.protobuf.Timestamp at = 4; }`
const [username, password] = ["ann", "a password"]
const topics = ["avro", "json", "protobuf"] as const

let broker: BrokerProcess
let api: ReturnType<typeof clientsOf>["api"]
let url: string

beforeAll(async () => {
  const port = await freePort()
  url = `http://127.0.0.1:${port}`
  broker = await BrokerProcess.start({
    hasAllProtocols: true,
    settings: { "registry.http.port": port, "auth.allowAnonymous": false }
  })
  api = clientsOf(broker).api
  await api("PUT", `users/${username}`, { password })
  for (const topic of topics) await api("PUT", `topics/${topic}`, {})
})
afterAll(() => broker?.remove())

const python = async (verb: string) => {
  const script = fileURLToPath(new URL("confluent_client.py", import.meta.url))
  const env = { ...process.env, PYTHONPATH: join(installed("registry-python"), "python") }
  const words = [script, verb, url, `127.0.0.1:${broker.kafkaPort}`, `${username}:${password}`, avro, json]
  return JSON.parse((await promisify(execFile)("python3", words, { env })).stdout)
}

const confluent = () =>
  new Confluent.SchemaRegistryClient({
    baseURLs: [url],
    basicAuthCredentials: { credentialsSource: "USER_INFO", userInfo: `${username}:${password}` }
  })

/** In place of generated code. */
const protobufTypes = () => {
  const fileOf = (name: string, schema: string, dependencies: ReadonlyArray<{ name: string; schema: string }>) => {
    const serialized = parseSchema({ type: "PROTOBUF", schema, dependencies }).serialized?.() ?? ""
    return Object.assign(protobuf.fromBinary(wellKnown.FileDescriptorProtoSchema, Buffer.from(serialized, "base64")), { name })
  }
  const imported = [wellKnown.file_google_protobuf_timestamp.proto, fileOf("unit.proto", unit, [])]
  const file = [...imported, fileOf("reading.proto", proto, [{ name: "unit.proto", schema: unit }])]
  return protobuf.createFileRegistry(protobuf.create(wellKnown.FileDescriptorSetSchema, { file }))
}

const valuesOf = async (topic: string): Promise<ReadonlyArray<Buffer>> =>
  (await api("GET", `topics/${topic}/records`)).records.map(({ payloadBase64 }: { payloadBase64: string }) =>
    Buffer.from(payloadBase64, "base64")
  )

it("Python registers and produces; once the topics are bound, it and Node go on with the same ids", async () => {
  expect(await python("produce")).toEqual(Array(6).fill(null))
  for (const topic of topics)
    await api("PUT", `schema-bindings/topic/${topic}`, { subject: `${topic}-value`, onInvalid: "refuse", framing: "id" })
  expect(await python("produce")).toEqual(Array(6).fill(null))

  const client = confluent()
  const { SerdeType } = Confluent
  const value = { device: "node", celsius: 3 }
  const types = protobufTypes()
  const ofProtobuf = new Confluent.ProtobufSerializer(client, SerdeType.VALUE, { autoRegisterSchemas: true })
  ofProtobuf.registry.add(types.getMessage("lab.Reading"))
  const payloads = {
    avro: await new Confluent.AvroSerializer(client, SerdeType.VALUE, { useLatestVersion: true }).serialize("avro", value),
    json: await new Confluent.JsonSerializer(client, SerdeType.VALUE, { useLatestVersion: true }).serialize("json", value),
    protobuf: await ofProtobuf.serialize("protobuf", protobuf.create(types.getMessage("lab.Reading"), value))
  }
  const sasl = { mechanism: "plain", username, password } as const
  const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.kafkaPort}`], sasl, logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  for (const topic of topics) {
    await producer.send({ topic, messages: [{ value: payloads[topic] }] })
    const cut = producer.send({ topic, messages: [{ value: payloads[topic].subarray(0, -1) }] })
    await expect(cut).rejects.toMatchObject({ type: "INVALID_RECORD" })
    expect(await client.getAllVersions(`${topic}-value`)).toEqual([1])
  }
})

it("after kill -9, each reads the records of the other", async () => {
  await broker.kill9()
  await broker.start()
  const devices = ["python", "python", "python", "python", "node"]
  expect(await python("consume")).toEqual({ avro: devices, json: devices, protobuf: devices })
  const classes = { avro: Confluent.AvroDeserializer, json: Confluent.JsonDeserializer, protobuf: Confluent.ProtobufDeserializer }
  for (const topic of topics) {
    const deserializer = new classes[topic](confluent(), Confluent.SerdeType.VALUE, {})
    expect(await deserializer.deserialize(topic, (await valuesOf(topic))[0])).toMatchObject({ device: "python", celsius: 21.5 })
  }
})

it("Node's client finds Protobuf by its text, and manages subjects", async () => {
  const client = confluent()
  const references = [{ name: "unit.proto", subject: "unit.proto", version: 1 }]
  const latest = await client.getLatestSchemaMetadata("protobuf-value")
  expect(await client.getId("protobuf-value", { schemaType: "PROTOBUF", schema: proto, references })).toBe(latest.id)
  const serializer = new Confluent.AvroSerializer(client, Confluent.SerdeType.VALUE, { autoRegisterSchemas: true })
  await serializer.serialize("fresh", { a: 1 })
  await client.updateCompatibility("fresh-value", Confluent.Compatibility.FULL)
  expect(await client.getCompatibility("fresh-value")).toBe("FULL")
  expect(await client.testSubjectCompatibility("fresh-value", { schema: avro })).toBe(false)
  await expect(client.register("fresh-value", { schema: avro })).rejects.toMatchObject({ status: 409 })
  await expect(client.deleteSubject("fresh-value")).rejects.toMatchObject({ status: 403 })
  await api("PUT", `users/${username}`, { superuser: true, password })
  expect(await client.deleteSubject("fresh-value")).toEqual([1])
})

it("the client of KafkaJS registers, and reads Avro, JSON and Protobuf's text", async () => {
  const registry = new KafkaJs.SchemaRegistry({ host: url, auth: { username, password } })
  for (const topic of ["avro", "json"])
    expect(await registry.decode((await valuesOf(topic))[0])).toMatchObject({ device: "python" })
  const { id } = await registry.register({ type: "PROTOBUF", schema: unit }, { subject: "kafkajs" })
  const other = new KafkaJs.SchemaRegistry({ host: url, auth: { username, password } })
  expect(await other.decode(await registry.encode(id, { symbol: "C" }))).toMatchObject({ symbol: "C" })
})
