/** Every limit of what the image holds and what one command may bring: the last one is taken, the next one is not. */
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { decide } from "../src/core/deciders/decide.js"
import { emptyImage, type Image, withAcl } from "../src/core/image/Image.js"
import { limits } from "../src/core/limits.js"
import { Table } from "../src/core/image/Table.js"
import { TenantAcl } from "../src/core/image/TenantAcl.js"
import { command, tenant } from "./commands.js"

/** So many, of which nothing is asked but that they are there. */
const tableOf = <V>(size: number, value: unknown = {}): Table<V> => {
  let table = Table.empty<V>()
  for (let at = 0; at < size; at++) table = table.set(`other/${at}`, value as V)
  return table
}

/** Made once, the one with one more beside it. */
const tables = new Map<number, Table<unknown>>()
const filled = <V>(size: number): Table<V> => {
  const known = tables.get(size) ?? tables.get(size - 1)?.set("one more", {}) ?? tableOf<unknown>(size)
  tables.set(size, known)
  return known as Table<V>
}

const begun: Image = { ...emptyImage, tenantsById: Table.empty<never>().set(tenant, {} as never) }
const text = (length: number) => "x".repeat(length)
const node = (addresses: number, nodeId = 1) =>
  command("RegisterNode", {
    nodeId,
    name: "n",
    version: "1",
    roles: ["meta"],
    addresses: Array.from({ length: addresses }, () => ({ listener: "mqtt.tcp", host: "h", port: 1883 }))
  })
const ban = (value: string, reason = "") => command("PutBan", { tenant, kind: "clientId", value, reason, by: "a" })
const rule = (id: string, filter = "a") =>
  command("PutAcl", { tenant, id, position: 1, who: {}, action: "publish", effect: "allow", filter })
const topic = (partitions: number) => command("CreateTopic", { tenant, name: "t", partitions })

const outcome = (image: Image, wish: MetadataCommand) =>
  Result.match(decide(image, wish), { onFailure: (refusal) => refusal, onSuccess: () => "taken" })

const withRules = (size: number): Image => ({
  ...begun,
  ...withAcl(begun, tenant, Object.create(TenantAcl.empty, { size: { value: size } }))
})

it("the limit of rules is the configured one", () => {
  const refusal = (size: number, aclRulesPerTenantMax: number) =>
    Result.flip(decide(withRules(size), rule("new"), undefined, { ...limits, aclRulesPerTenantMax }))
  expect(refusal(5, 5)).toMatchObject({ success: { max: 5 } })
  expect(refusal(10_000, 20_000)._tag).toBe("Failure")
})

it("the configured limit of users holds for every command that creates one", () => {
  const user = { tenant, name: "ann", superuser: false }
  for (const wish of [command("PutUser", user), command("ChangeAccounts", { steps: [{ _tag: "PutUser", ...user }] })])
    expect(Result.flip(decide(begun, wish, undefined, { ...limits, usersMax: 0 }))).toMatchObject({ success: { max: 0 } })
})

it("the configured limit of grantees replaces that of the command", () => {
  const quota = { kind: "role-grants", countMax: limits.granteesMax, lengthMax: 20 }
  const held = {
    byName: { size: limits.granteesMax, get: () => undefined, set: () => ({ size: limits.granteesMax + 1 }) },
    length: 20
  }
  const byKind = Table.empty().set(quota.kind, Table.empty().set(tenant, held))
  const definitions = Object.create(emptyImage.definitions, { byKind: { value: byKind } })
  const writes = [{ kind: quota.kind, name: "user/a", value: "[]" }]
  const wish = command("ChangeDefinitions", { tenant, writes, conditions: [], quotas: [quota] })
  const withLimit = (granteesMax: number) => decide({ ...begun, definitions }, wish, undefined, { ...limits, granteesMax })
  expect([withLimit(5), withLimit(200_000)]).toMatchObject([{ failure: { max: 5 } }, { _tag: "Success" }])
})

describe("the image holds so many and no more:", () => {
  const cases: ReadonlyArray<readonly [string, number, (size: number) => Image, MetadataCommand]> = [
    ["nodes", limits.nodesMax, (size) => ({ ...begun, nodesById: filled(size) }), node(1)],
    [
      "tenants",
      limits.tenantsMax,
      (size) => ({ ...begun, tenantsById: filled(size) }),
      command("CreateTenant", { tenant: "new", quota: {} })
    ],
    ["rules in a tenant", limits.aclRulesPerTenantMax, withRules, rule("new")],
    [
      "configuration keys",
      limits.configKeysMax,
      (size) => ({ ...begun, configByKey: filled(size) }),
      command("SetConfig", { key: "k", value: 1 })
    ]
  ]
  it.each(cases)("%s, %d", (what, max, imageOf, wish) => {
    expect(outcome(imageOf(max - 1), wish)).toBe("taken")
    expect(outcome(imageOf(max), wish)).toMatchObject({ _tag: "LimitReached", what, max })
  })
})

describe("no tenant holds more than is still free:", () => {
  const withCounts = <V>(sizes: Readonly<Record<string, number>>, table = Table.perTenant<V>()): Table<V> =>
    Object.defineProperties(
      table.lazyMap((value) => value),
      {
        size: { value: Object.values(sizes).reduce((sum, size) => sum + size) },
        sizeOf: { value: (name: string) => sizes[name] ?? 0 }
      }
    )
  const exchange = (name: string) =>
    ({ kind: "exchange", name, type: "direct", autoDelete: false, internal: false, arguments: "" }) as const
  const configs = command("ChangeConfigs", { tenant, kind: "group", name: "g", values: [{ key: "k", value: "v" }], removed: [] })

  it.each([
    ["usersByName", limits.usersMax, command("PutUser", { tenant, name: "ann", superuser: false })],
    ["configsByKey", limits.configsMax, configs],
    ["topicsByName", limits.topicsMax, topic(1)],
    ["bansByKey", limits.bansMax, ban("x")],
    ["amqpByKey", limits.amqpDefinitionsMax, command("ChangeAmqp", { tenant, put: [exchange("a")], deleted: [] })]
  ] as const)("%s", (table, max, wish) => {
    const beside = (own: number, others: number) => outcome({ ...begun, [table]: withCounts({ [tenant]: own, others }) }, wish)
    expect([beside(max - 1, 0), beside(0, max), beside(max / 2 - 1, max)]).toEqual(["taken", "taken", "taken"])
    expect([beside(max, 0), beside(max / 2, max)]).toMatchObject([
      { _tag: "LimitReached", max },
      { _tag: "LimitReached", max: max / 2 }
    ])
  })

  it("a tenant over its share may replace what it has, and its expired bans make room", () => {
    const amqp = Table.perTenant<never>().set(`${tenant}/exchange/a`, exchange("a") as never)
    const image = { ...begun, amqpByKey: withCounts({ [tenant]: limits.amqpDefinitionsMax, others: 1000 }, amqp) }
    const change = (put: ReadonlyArray<string>, deleted: ReadonlyArray<string>) =>
      outcome(image, command("ChangeAmqp", { tenant, put: put.map(exchange), deleted }))
    expect([change(["a"], []), change(["b"], ["exchange/a"]), change(["b"], [])]).toMatchObject([
      "taken",
      "taken",
      { _tag: "LimitReached" }
    ])
    expect([change(["a"], ["exchange/a"]), change(["a", "b"], ["exchange/a"])]).toMatchObject(["taken", { _tag: "LimitReached" }])
    const bans = Table.perTenant<never>().set(`${tenant}/user/u`, { tenant, kind: "user", value: "u", untilMs: 5 } as never)
    const banned = { ...begun, bansByKey: withCounts({ [tenant]: limits.bansMax, others: 1 }, bans) }
    expect([4, 5].map((passedMs) => decide(banned, ban("x"), passedMs)._tag)).toEqual(["Failure", "Success"])
  })

  it("definitions of all kinds", () => {
    const write = (by: string, name: string) =>
      outcome(
        { ...begun, tenantsById: begun.tenantsById.set("other", {} as never), definitions },
        command("ChangeDefinitions", { tenant: by, writes: [{ kind: "c", name, value: "1" }], conditions: [], quotas: [] })
      )
    const large = { tenant, name: "n", revision: 1, value: text(limits.definitionsLengthMax / 4 - 2) }
    const definitions = emptyImage.definitions.put({ ...large, kind: "a" }).put({ ...large, kind: "b" })
    expect([write(tenant, "x"), write(tenant, "xy"), write("other", "xy")]).toMatchObject([
      "taken",
      { _tag: "LimitReached", max: limits.definitionsLengthMax / 2 },
      "taken"
    ])
  })

  it("these tables count each tenant's entries", () => {
    const { amqpByKey, bansByKey, configsByKey, topicsByName, usersByName } = emptyImage
    for (const empty of [usersByName, configsByKey, topicsByName, bansByKey, amqpByKey] as ReadonlyArray<Table<unknown>>) {
      const table = empty.set("a/1", 1).set("a/1", 2).set("a/2/x", 1).set("b/1", 1).delete("b/1").delete("a/3")
      expect([table.sizeOf("a"), table.sizeOf("b")]).toEqual([2, 0])
    }
  })
})

describe("one command brings so much and no more:", () => {
  const cases: ReadonlyArray<readonly [string, number, (size: number) => MetadataCommand]> = [
    ["partitions of a topic", limits.partitionsPerTopicMax, topic],
    ["addresses of a node", limits.addressesPerNodeMax, (size) => node(size)],
    ["characters of its id", limits.commandIdLengthMax, (size) => ({ ...topic(1), commandId: text(size) })],
    ["characters of short text", limits.textLengthMax, (size) => ban("x", text(size))],
    ["bytes of a topic filter", limits.filterBytesMax, (size) => rule("r", `ö${text(size - 2)}`)],
    [
      "characters of a configuration value",
      limits.configValueLengthMax,
      (size) => command("SetConfig", { key: "k", value: text(size) })
    ]
  ]
  it.each(cases)("%s, %d", (_, max, wishOf) => {
    expect(outcome(begun, wishOf(max))).toBe("taken")
    expect(outcome(begun, wishOf(max + 1))).toMatchObject({ _tag: "InvalidField" })
  })
})

describe("expired bans", () => {
  const expired = (size: number): Image => ({
    ...begun,
    bansByKey: tableOf(size, { tenant, kind: "user", value: "x", untilMs: 5 })
  })
  const cleared = (image: Image) =>
    Result.getOrThrow(decide(image, ban("x"), 5)).events.filter(({ _tag }) => _tag === "BanDeleted").length

  it("are cleared away by one command as far as its limit goes", () => {
    expect(cleared(expired(32 * limits.bansPerLook))).toBe(limits.expiredBansPerCommandMax)
  })

  it("are looked for with every new ban while there are few, then with one of so many", () => {
    const { bansPerLook } = limits
    expect(cleared(expired(bansPerLook - 1))).toBe(bansPerLook - 1)
    expect(cleared(expired(bansPerLook))).toBe(bansPerLook)
    expect(cleared(expired(bansPerLook + 1))).toBe(0)
    expect(cleared(expired(2 * bansPerLook))).toBe(2 * bansPerLook)
  })
})
