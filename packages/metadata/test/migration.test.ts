/** What the migration of older data pauses, keeps and names. test/conformance/migration.test.ts runs it on the data of real releases. */
import { previousLevel } from "@effectmq/schemas/metadata/CompatibilityLevel"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import { expect, it } from "vitest"
import { levelOf, recordLevel } from "../src/core/cluster/compatibility.js"
import { decide } from "../src/core/deciders/decide.js"
import { limits } from "../src/core/limits.js"
import { apply } from "../src/core/image/apply.js"
import { emptyImage, type Image } from "../src/core/image/Image.js"
import { migrationSteps } from "../src/migration/core/migrationSteps.js"
import { command, tenant } from "./commands.js"
import { after } from "./deciding.js"

const hook = { type: "webhook", url: "http://127.0.0.1:1/" }
const postgres = { type: "postgres", url: "postgres://127.0.0.1:1/", table: "t" }
const connectors = {
  plain: hook,
  quoted: { ...hook, body: '{"id":"${topic}"}' },
  unquoted: { ...hook, body: '{"id":${topic}}' },
  fields: { ...hook, body: "${payload.id}" },
  decided: { ...hook, body: "${payload.id}", tombstones: "send" },
  inserts: postgres,
  upserts: { ...postgres, upsertKeys: ["id"] },
  decodes: { ...postgres, columns: { at: "schema_decode('s', payload).at" } },
  lake: { type: "parquet", folder: "/lake" },
  table: { type: "parquet", folder: "/lake", iceberg: { catalog: "http://127.0.0.1:1/", table: "a.b" } },
  unclosed: { ...hook, body: `{"${"${topic}".repeat(60)}` },
  fed: hook,
  chained: { ...hook, topic: "bound" },
  keyed: { ...hook, topic: "keys" }
}
const rules = {
  first: { sql: 'SELECT payload.id FROM "$topics/orders"', actions: [{ to: "topic", topic: "middle" }] },
  second: { sql: 'SELECT topic FROM "other", "$topics/middle"', actions: [{ to: "mqtt", topic: "out/${topic}" }] },
  keys: { sql: 'SELECT topic FROM "in/#"', actions: [{ to: "topic", topic: "keys", key: '{"id":${topic}}' }] },
  filters: { sql: 'SELECT payload.id FROM "in/#"', actions: [{ to: "connector", connector: "plain" }] },
  records: { sql: 'SELECT payload.id FROM "$topics/orders"', actions: [{ to: "connector", connector: "fed" }] }
}

const imageAt = (level: number): Image => {
  const writes = [
    ...Object.entries(connectors).map(([name, options]) => ({
      kind: "connector",
      name,
      value: JSON.stringify({ options, run: name })
    })),
    ...Object.entries(rules).map(([name, rule]) => ({ kind: "rule", name, value: JSON.stringify(rule) })),
    { kind: "schema", name: "1", value: "{}" }
  ]
  const image = after(
    emptyImage,
    command("CreateCluster", { clusterId: "old" }),
    command("CreateTenant", { tenant, quota: {} }),
    command("CreateTenant", { tenant: "shop", quota: {} }),
    command("CreateTopic", { tenant, name: "packed", settings: [{ key: "compression.type", value: "zstd" }] }),
    command("CreateTopic", { tenant: "shop", name: "bound", mqttFilter: "out/#" }),
    command("ChangeDefinitions", { tenant: "shop", writes, conditions: [], quotas: [] })
  )
  return apply(image, recordLevel(level, image.version + 1), image.version + 1)
}

const commandsFor = (image: Image, ...configuredKeys: ReadonlyArray<string>): ReadonlyArray<MetadataCommand> =>
  Array.from(migrationSteps(image, new Set(configuredKeys)), (step) =>
    step._tag === "SetConfig" ? command("SetConfig", step) : command("ChangeDefinitions", step)
  )

const migrated = (image: Image, ...configuredKeys: ReadonlyArray<string>) =>
  after(image, ...commandsFor(image, ...configuredKeys))

const valuesOf = (image: Image, kind: string, of = "shop") =>
  Array.from(image.definitions.setOf(kind, of).byName.inOrder(), ([name, { value }]) => ({ name, ...JSON.parse(value) }))

const pausedIn = (image: Image) =>
  valuesOf(image, "connector").flatMap(({ name, options }) => (options.isPaused === true ? name : []))

it.each([
  [1, "chained decodes fed fields keyed lake table unquoted upserts"],
  [2, "chained decodes fed fields lake table upserts"],
  [5, "decodes lake table upserts"],
  [6, "table"],
  [10, ""]
])("from level %i it pauses the connectors: %s", (level, names) => {
  const image = migrated(imageAt(level))
  expect(levelOf(image)).toBe(previousLevel)
  expect(pausedIn(image).join(" ")).toBe(names)
  expect(valuesOf(image, "migration-note").flatMap(({ paused }) => (paused?.kind === "connector" ? paused.name : []))).toEqual(
    pausedIn(image)
  )
})

it("it pauses a connector that wrote times as numbers by a retired setting", () => {
  expect(pausedIn(migrated(imageAt(10), "connectors.timestampsAsText"))).toEqual(["decodes"])
})

it("it changes nothing of a connector or a rule but the pause, and pauses only rules that would delete keys", () => {
  const [before, image] = [imageAt(1), migrated(imageAt(1))]
  const withoutPause = valuesOf(image, "connector").map(({ options: { isPaused: _, ...options }, ...rest }) => ({
    ...rest,
    options
  }))
  expect(withoutPause).toEqual(valuesOf(before, "connector"))
  const deleting = ["first", "records"]
  expect(valuesOf(image, "rule")).toEqual(
    valuesOf(before, "rule").map((rule) => (deleting.includes(rule.name) ? { ...rule, isPaused: true } : rule))
  )
})

it("it names the rules and topics whose readers get something else", () => {
  const image = migrated(imageAt(4))
  expect(valuesOf(image, "migration-note").at(-1).text).toMatch(/tombstone.*these rules: first, records\.$/)
  expect(valuesOf(image, "migration-note", tenant).map(({ text }) => text)).toEqual([
    expect.stringMatching(/need its codec: packed\.$/)
  ])
})

it("it keeps a choice as a setting, unless the operator has given the setting a value", () => {
  const [nack, management] = ["amqp.queues.nackCountsAsFailure", "auth.anonymousManagement"]
  const settingsOf = (image: Image) => Object.fromEntries(image.configByKey.inOrder())
  expect(settingsOf(migrated(imageAt(1)))).toEqual({ [nack]: false, [management]: false })
  expect(settingsOf(migrated(imageAt(1), nack))).toEqual({ [management]: false })
  expect(settingsOf(migrated(after(imageAt(1), command("SetConfig", { key: nack, value: true }))))).toMatchObject({
    [nack]: true
  })
  expect(settingsOf(migrated(imageAt(3)))).toEqual({})
})

it("a tenant at its limit of definitions does not stop it", () => {
  const [image, full] = [imageAt(1), { ...limits, definitionsMax: 2 }]
  for (const step of commandsFor(image)) expect(decide(image, step, undefined, full)._tag).toBe("Success")
})

it("after any of its steps, a new plan has exactly the remaining ones", () => {
  const image = imageAt(1)
  const [steps, commands] = [[...migrationSteps(image, new Set())], commandsFor(image)]
  for (let done = 0; done < steps.length; done++)
    expect([...migrationSteps(after(image, ...commands.slice(0, done)), new Set())]).toEqual(steps.slice(done))
})
