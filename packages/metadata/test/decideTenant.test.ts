import { definitionKind } from "@effectmq/schemas/metadata/Definition"
import { deletedTenantName, deletedTenants } from "@effectmq/schemas/metadata/DeletedTenant"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { expect, it, onTestFinished, vi } from "vitest"
import { apply } from "../src/core/image/apply.js"
import { decide } from "../src/core/deciders/decide.js"
import { deltaOf } from "../src/core/image/Delta.js"
import type { Image } from "../src/core/image/Image.js"
import { Table } from "../src/core/image/Table.js"
import { touchedKeys } from "../src/core/image/touchedKeys.js"
import * as Definitions from "../src/Definitions.js"
import { UnreadChanges } from "../src/views/UnreadChanges.js"
import { command } from "./commands.js"
import { begun } from "./deciding.js"

it("a tenant is deleted with one event if its contents would not fit into a command", () => {
  const contents = (name: string, ruleCount: number): Array<MetadataEvent> => [
    { _tag: "TenantCreated", tenant: name, quota: {}, createdAtMs: 1 },
    { _tag: "BanPut", tenant: name, kind: "user", value: "u", reason: "", by: "", createdAtMs: 1 },
    { _tag: "AmqpPut", tenant: name, definition: { kind: "exchange", name: "x" } as never },
    { _tag: "ConfigsPut", tenant: name, kind: "group", name: "g", values: [["a", "b"]] } as never,
    ...Array.from({ length: ruleCount }, (_, position): MetadataEvent => {
      const id = String(position).padStart(200, "r")
      return { _tag: "AclPut", tenant: name, id, position, effect: "deny", who: {}, action: "all", filter: "#" }
    })
  ]
  const replay = (image: Image, events: ReadonlyArray<MetadataEvent>) =>
    events.reduce((now, event) => apply(now, event, now.version + 1), image)
  const eventsOf = (image: Image) => Result.getOrThrow(decide(image, command("DeleteTenant", { tenant: "acme" }))).events
  const large = replay(begun, [...contents("acme", 1000), ...contents("acme2", 1)])
  const events = eventsOf(large)
  expect(events.slice(0, -1)).toEqual([
    { _tag: "TenantDeleted", tenant: "acme", withContents: true },
    expect.objectContaining({ _tag: "DefinitionPut", kind: deletedTenants.kind })
  ])
  const gone = replay(large, events)
  for (const table of [gone.aclRulesByTenant, gone.bansByKey, gone.amqpByKey, gone.configsByKey])
    expect([...table.keys()]).toEqual([expect.stringMatching(/^acme2/)])
  const { acls, amqp, bans } = deltaOf(large, gone, touchedKeys(events))
  expect([acls, amqp, bans].map(({ removed }) => removed.size)).toEqual([1, 1, 1])
})

it("the deletion of a tenant sorts only its own AMQP objects, and none if they are too many to list", () => {
  const created = apply(begun, { _tag: "TenantCreated", tenant: "acme", quota: {}, createdAtMs: 1 }, begun.version + 1)
  const outcome = (keys: ReadonlyArray<string>) => {
    const amqpByKey = keys.reduce((table, key) => table.set(key, {} as never), created.amqpByKey)
    return decide({ ...created, amqpByKey }, command("DeleteTenant", { tenant: "acme" }))
  }
  const [sorts, reads] = [vi.spyOn(Table.prototype, "inOrder"), vi.spyOn(Table.prototype, "get")]
  onTestFinished(() => {
    sorts.mockRestore()
    reads.mockRestore()
  })
  const few = Result.getOrThrow(outcome(["acme/exchange/b", "acme2/queue/q", "acme/exchange/a"])).events
  expect(few.slice(0, 3)).toMatchObject([{ key: "exchange/a" }, { key: "exchange/b" }, { _tag: "TenantDeleted" }])
  expect(sorts).not.toHaveBeenCalled()
  const many = Array.from({ length: 5000 }, (_, at) => `acme/exchange/many-${at}`)
  expect(Result.getOrThrow(outcome(many)).events[0]).toEqual({ _tag: "TenantDeleted", tenant: "acme", withContents: true })
  expect(reads.mock.calls.filter(([key]) => key.includes("many-"))).toEqual([])
  expect(Result.flip(outcome([...many, "acme/queue/q"]))).toMatchObject({ success: { reason: "it has queues" } })
})

it("a deleted tenant's objects go at once, and its delta reads no untouched key of another tenant", () => {
  const objects = (tenant: string, count: number) =>
    Array.from({ length: count }, (_, at): Array<MetadataEvent> => {
      const name = `n${at}`
      return [
        { _tag: "AmqpPut", tenant, definition: { kind: "exchange", name } as never },
        { _tag: "BanPut", tenant, kind: "user", value: name, reason: "", by: "", createdAtMs: 1 },
        { _tag: "DefinitionPut", tenant, kind: "note", name, revision: 1, value: "1" }
      ]
    }).flat()
  const replay = (image: Image, events: ReadonlyArray<MetadataEvent>) =>
    events.reduce((now, event) => apply(now, event, now.version + 1), image)
  const before = replay(begun, [...objects("a", 700), ...objects("b", 1500), ...objects("b2", 700)])
  const events: Array<MetadataEvent> = [
    { _tag: "TenantDeleted", tenant: "b", withContents: true },
    { _tag: "DefinitionDeleted", tenant: "a", kind: "note", name: "n0" },
    ...objects("b", 1)
  ]
  const [deletions, reads] = [vi.spyOn(Table.prototype, "delete"), vi.spyOn(Table.prototype, "get")]
  onTestFinished(() => {
    deletions.mockRestore()
    reads.mockRestore()
  })
  const after = replay(before, events)
  expect(deletions.mock.calls.length).toBeLessThan(20)
  reads.mockClear()
  const delta = deltaOf(before, after, touchedKeys(events))
  expect(reads.mock.calls.filter(([key]) => /^(a|b2)\//.test(key))).toEqual([])
  expect(reads.mock.calls.filter(([key]) => key === "n1")).toHaveLength(2)
  expect([delta.amqp, delta.bans, delta.definitions].map(({ removed }) => removed.size)).toEqual([1499, 1499, 1500])
})

it.each([0, 1, 17, 600, 3000])("a table without a tenant of %i keys keeps all other keys", (count) => {
  const keysOf = (tenant: string, length: number) => Array.from({ length }, (_, at) => `${tenant}/${at}`)
  for (const [below = 0, above = 0] of [
    [0, 0],
    [0, 700],
    [700, 0],
    [5, 5],
    [1100, 700]
  ]) {
    const kept = [...keysOf("b-", below), ...keysOf("b0", above)].sort()
    const full = [...kept, ...keysOf("b", count)].reduce((table, key) => table.set(key, key), Table.perTenant<string>())
    const rest = full.withoutTenant("b")
    expect([...rest.keys()]).toEqual(kept)
    expect([rest.size, rest.sizeOf("b"), kept.every((key) => rest.get(key) === key)]).toEqual([kept.length, 0, true])
    expect([...kept.reduce((table, key) => table.delete(key), rest.set("b/x", "")).keys()]).toEqual(["b/x"])
  }
})

it("the delta of a large deleted tenant has each of its entries once, and looks none of them up", () => {
  const ban = (value: string) => ({ tenant: "b", kind: "user", value }) as const
  let before = begun
  for (let at = 0; at < 5000; at++) {
    before = apply(before, { _tag: "BanPut", ...ban(`u${at}`), reason: "", by: "", createdAtMs: 1 }, 1)
    before = apply(before, { _tag: "DefinitionPut", tenant: "b", kind: "note", name: `u${at}`, revision: 1, value: "1" }, 1)
  }
  const events: Array<MetadataEvent> = [
    { _tag: "BanDeleted", ...ban("u7") },
    { _tag: "TenantDeleted", tenant: "b", withContents: true }
  ]
  const after = events.reduce((image, event) => apply(image, event, 2), before)
  const reads = vi.spyOn(Table.prototype, "get")
  onTestFinished(() => reads.mockRestore())
  const { bans, definitions } = deltaOf(before, after, touchedKeys(events))
  expect([[...bans.removed.values()].length, [...definitions.removed.values()].length]).toEqual([5000, 5000])
  expect(reads.mock.calls.length).toBeLessThan(100)
  expect([bans.removed.size, definitions.removed.get("note/b/u9")?.name]).toEqual([5000, "u9"])
})

it("the entries of a large deleted tenant are not read to count them, to find one, or to follow another kind", () => {
  const put = (tenant: string, kind: string, name: string): MetadataEvent => ({
    _tag: "DefinitionPut",
    tenant,
    kind,
    name,
    revision: 1,
    value: "1"
  })
  const notes = Array.from({ length: 5000 }, (_, at) => put("b", "note", `n${at}`))
  const replay = (image: Image, events: ReadonlyArray<MetadataEvent>) =>
    events.reduce((now, event) => apply(now, event, 2), image)
  const before = replay(begun, [...notes, put("b", "tag", "own"), put("c", "tag", "gone"), put("c", "tag", "stays")])
  const events: Array<MetadataEvent> = [
    { _tag: "DefinitionDeleted", tenant: "b", kind: "tag", name: "own" },
    { _tag: "DefinitionDeleted", tenant: "c", kind: "tag", name: "gone" },
    { _tag: "TenantDeleted", tenant: "b", withContents: true }
  ]
  const unread = new UnreadChanges(before)
  unread.take()
  const walks = vi.spyOn(before.definitions.setOf("note", "b").byName, "values")
  const first = deltaOf(before, replay(before, events), touchedKeys(events))
  unread.add(first)
  for (const delta of [first, unread.take()]) {
    const { removed } = delta.definitions
    const found = ["note/b/n9", "note/b/other", "tag/c/gone", "tag/c/stays"].map((key) => removed.has(key))
    expect([removed.size, found]).toEqual([5002, [true, false, true, false]])
    const changes = Definitions.changesOf(delta, definitionKind("tag", Schema.Int, { countMax: 10 }))
    expect(changes.map(({ name }) => name).sort()).toEqual(["gone", "own"])
  }
  expect(walks).not.toHaveBeenCalled()
  const keys = [...first.definitions.removed.keys()]
  expect([keys.length, new Set(keys).size]).toEqual([5002, 5002])
})

it("the record of a deleted tenant replaces the oldest one at the limit", () => {
  const { countMax, kind } = deletedTenants
  let image = apply(begun, { _tag: "TenantCreated", tenant: "acme", quota: {}, createdAtMs: 1 }, 1)
  for (let at = 0; at < countMax; at++) {
    const revision = at === 7 ? 1 : 2
    image = apply(image, { _tag: "DefinitionPut", tenant: "default", kind, name: `n${at}`, revision, value: "true" }, 2)
  }
  expect(Result.getOrThrow(decide(image, command("DeleteTenant", { tenant: "acme" }))).events.slice(1, -1)).toMatchObject([
    { _tag: "DefinitionDeleted", kind, name: "n7" },
    { _tag: "DefinitionPut", kind, name: deletedTenantName("acme") }
  ])
})
