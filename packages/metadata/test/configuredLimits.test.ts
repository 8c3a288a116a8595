/** The leader applies the configured limits on partitions, shard groups and each kind of definition, and names their settings. */
import { accessKeys } from "@effectmq/schemas/metadata/AccessKey"
import { amqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { amqpLeftovers } from "@effectmq/schemas/metadata/AmqpLeftovers"
import { amqpLimits, amqpParameters } from "@effectmq/schemas/metadata/AmqpLimits"
import { clusterMirrors, mirroredTopics, mirrorMarkSetting } from "@effectmq/schemas/metadata/ClusterMirror"
import { connectors } from "@effectmq/schemas/metadata/Connector"
import type { DefinitionQuota } from "@effectmq/schemas/metadata/Definition"
import { deletedTopics } from "@effectmq/schemas/metadata/DeletedTopic"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import { schemaBindings, schemaIds, storedSchemas, subjectConfigs, subjects } from "@effectmq/schemas/metadata/Registry"
import { rocketMqGroups } from "@effectmq/schemas/metadata/RocketMqGroup"
import { roles } from "@effectmq/schemas/metadata/Role"
import { rules } from "@effectmq/schemas/metadata/Rule"
import { sealedDestinations } from "@effectmq/schemas/metadata/Sealing"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { apply } from "../src/core/image/apply.js"
import type { ConfiguredLimits } from "../src/core/ConfiguredLimits.js"
import { decide } from "../src/core/deciders/decide.js"
import { newGroup } from "../src/core/placement/Groups.js"
import { emptyImage, type Image } from "../src/core/image/Image.js"
import { limits } from "../src/core/limits.js"
import { quotaInForce } from "../src/core/deciders/quotaInForce.js"
import { Table } from "../src/core/image/Table.js"
import { command, tenant } from "./commands.js"

const begun: Image = { ...emptyImage, tenantsById: Table.empty<never>().set(tenant, {} as never) }

const outcome = (image: Image, wish: MetadataCommand, configured: Partial<ConfiguredLimits> = {}): string =>
  Result.match(decide(image, wish, undefined, { ...limits, ...configured }), {
    onFailure: ({ message }) => message,
    onSuccess: () => "taken"
  })

const after = (image: Image, wish: MetadataCommand, configured: Partial<ConfiguredLimits> = {}): Image =>
  Result.getOrThrow(decide(image, wish, undefined, { ...limits, ...configured })).events.reduce(
    (changed, event) => apply(changed, event, changed.version + 1),
    image
  )

const define = ({ countMax, kind, lengthMax }: DefinitionQuota, names: ReadonlyArray<string>, value = "{}") =>
  command("ChangeDefinitions", {
    tenant,
    writes: names.map((name) => ({ kind, name, value })),
    conditions: [],
    quotas: [{ kind, countMax, lengthMax }]
  })

const numbered = (length: number) => Array.from({ length }, (_, index) => `n${index}`)

it.each([
  ["rolesMax", roles],
  ["sqlRulesMax", rules],
  ["connectorsMax", connectors],
  ["schemasMax", storedSchemas],
  ["schemasMax", schemaIds],
  ["schemasMax", subjects],
  ["schemasMax", subjectConfigs],
  ["schemaBindingsMax", schemaBindings],
  ["accessKeysMax", accessKeys],
  ["sealedDestinationsMax", sealedDestinations],
  ["mirrorsMax", clusterMirrors],
  ["mirroredTopicsMax", mirroredTopics],
  ["rocketMqGroupsMax", rocketMqGroups],
  ["amqpUserSettingsMax", amqpLabels],
  ["amqpUserSettingsMax", amqpLimits],
  ["amqpParametersMax", amqpParameters]
] as const)("%s limits its kind of definition (%#)", (limit, kind) => {
  const { countMax, lengthMax } = kind
  expect(outcome(begun, define(kind, ["a", "b"]), { [limit]: 2 })).toBe("taken")
  expect(outcome(begun, define(kind, ["a", "b"]), { [limit]: 1 })).toMatch(new RegExp(`\\(limits\\.(tenant\\.)?${limit}\\)`))
  const doubled = { ...limits, [limit]: 2 * countMax }
  expect([quotaInForce(kind, undefined), quotaInForce(kind, doubled)]).toMatchObject([
    { countMax, lengthMax },
    { countMax: 2 * countMax, lengthMax: 2 * lengthMax }
  ])
})

it("the characters of all definitions have a configured limit", () => {
  expect(outcome(begun, define(roles, ["a"], "x".repeat(100)), { definitionsLengthMax: 100 })).toContain(
    "at most 50 characters in the definitions of a tenant (limits.tenant.definitionsLengthMax)"
  )
})

it("the records of deleted queues are limited only by the settings for all definitions", () => {
  // These have more characters than one kind of definition has by default.
  const wish = define(amqpLeftovers, numbered(520), "x".repeat(65_000))
  expect(outcome(begun, wish)).toBe("taken")
  expect(outcome(begun, wish, { definitionsMax: 1000 })).toContain("(limits.tenant.definitionsMax)")
  expect(amqpLeftovers.countMax).toBeGreaterThan(limits.definitionsMax)
})

it("a raised limit tracks the deletion of further topics in an object store", () => {
  const { kind } = deletedTopics
  const full = numbered(limits.deletedTopicsMax).reduce(
    (image, name) => apply(image, { _tag: "DefinitionPut", tenant: "default", kind, name, revision: 1, value: "{}" }, 1),
    after(begun, command("CreateTopic", { tenant, name: "t", partitions: 1, engine: "s3" }))
  )
  const trackedWith = (configured: Partial<ConfiguredLimits>) =>
    after(full, command("DeleteTopic", { tenant, name: "t" }), configured).definitions.setOf(kind, "default").byName.size
  expect([trackedWith({}), trackedWith({ deletedTopicsMax: 20_000 })]).toEqual([10_000, 10_001])
})

it("the limit of shard groups refuses new groups, but not changes of existing ones", () => {
  const image = after(
    begun,
    command("RegisterNode", { nodeId: 1, name: "n", version: "0.8.0", roles: ["broker"], addresses: [] })
  )
  const group = { ...newGroup(image, [], 1, 1), revision: 1 }
  const put = (revision: number) => command("ChangeGroups", { groups: [{ ...group, revision }], locations: [] })
  expect(outcome(image, put(1), { groupsMax: 0 })).toContain("(limits.shardGroupsMax)")
  expect(outcome(after(image, put(1)), put(2), { groupsMax: 0 })).toBe("taken")
})

it("the limit of dedicated groups applies to manual assignments, and names its setting", () => {
  const nodeIds = [1, 2, 3]
  const registered = nodeIds.reduce(
    (image, nodeId) =>
      after(image, command("RegisterNode", { nodeId, name: `n${nodeId}`, version: "0.8.0", roles: ["broker"], addresses: [] })),
    begun
  )
  const locations = nodeIds.map((nodeId) => ({ nodeId, host: `h${nodeId}`, groups: 1, isDraining: false }))
  const groups = [{ ...newGroup(registered, [], 1, 3), revision: 1 }]
  const image = after(registered, command("ChangeGroups", { groups, locations }))
  const assignment = [
    [1, 2],
    [2, 1],
    [1, 3],
    [3, 1]
  ]
  const wish = command("CreateTopic", { tenant, name: "t", partitions: 4, assignment })
  expect(outcome(image, wish, { dedicatedGroupsPerNodeMax: 8 })).toContain("(limits.dedicatedGroupsPerNodeMax)")
  expect(outcome(image, wish, { dedicatedGroupsPerNodeMax: 9 })).toBe("taken")
})

const raised = { partitionsPerTopicMax: 5000 }
const create = (partitions: number) => command("CreateTopic", { tenant, name: "t", partitions })
const grow = (partitions: number) => command("ConfigureTopic", { tenant, name: "t", partitions })

it("a topic has the configured number of partitions at most", () => {
  expect(outcome(begun, create(5001), raised)).toContain("1 to 5000 (limits.partitionsPerTopicMax)")
  const small = after(begun, create(1))
  expect(outcome(small, grow(5000), raised)).toBe("taken")
})

it("a topic that is over the leader's limit can be changed, but cannot grow", () => {
  const large = after(begun, create(3000), raised)
  expect(outcome(large, command("ConfigureTopic", { tenant, name: "t", retentionMs: 1000 }))).toBe("taken")
  expect(outcome(large, grow(3001))).toContain("1 to 1024 (limits.partitionsPerTopicMax)")
})

it("a mirrored topic has at most 1,024 partitions until its mirror is promoted", () => {
  const mark = { mirror: "m", mirrorId: "id", sourceClusterId: "c", sourceTopicId: "t" }
  const mirror = {
    id: "id",
    options: { brokers: ["source:9092"], topics: ["*"], groups: [] },
    sourceClusterId: "c",
    createdAtVersion: 1
  }
  const withMirror = (image: Image, isPromoted: boolean) =>
    after(image, define(clusterMirrors, ["m"], JSON.stringify({ ...mirror, isPromoted })))
  const settings = [{ key: mirrorMarkSetting, value: JSON.stringify(mark) }]
  const marked = (partitions: number) => command("CreateTopic", { tenant, name: "t", partitions, settings })
  const copying = withMirror(begun, false)
  expect(outcome(copying, marked(1025), raised)).toContain("until the topic's mirror is promoted")
  const copied = after(copying, marked(1024))
  expect(outcome(copied, grow(1025), raised)).toContain("until the topic's mirror is promoted")
  expect(outcome(withMirror(copied, true), grow(1025), raised)).toBe("taken")
})
