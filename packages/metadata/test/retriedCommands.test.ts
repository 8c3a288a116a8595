/** A command that comes again is not decided again. */
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { decide } from "../src/core/deciders/decide.js"
import { emptyImage, topicOf } from "../src/core/image/Image.js"
import { generationMax, reachesBackTo } from "../src/core/image/RecentCommands.js"
import { command, tenant } from "./commands.js"
import { after, begun, orders, refusal, withTopic } from "./deciding.js"

describe("retried commands", () => {
  it("get the first reply and change nothing", () => {
    const first = Result.getOrThrow(decide(begun, orders))
    const retried = Result.getOrThrow(decide(withTopic, orders))
    expect(retried).toEqual({ events: [], reply: first.reply })
    const later = after(withTopic, command("DeleteTopic", { tenant, name: "orders" }))
    expect(Result.getOrThrow(decide(later, orders))).toEqual({ events: [], reply: first.reply })
  })

  it("are decided anew where the first was refused", () => {
    const early = command("CreateTopic", { tenant: "acme", name: "t" })
    expect(refusal(begun, early)).toMatchObject({ _tag: "UnknownTenant" })
    const acme = after(begun, command("CreateTenant", { tenant: "acme", quota: {} }), early)
    expect(topicOf(acme, "acme", "t")).toBeDefined()
  })

  it("cannot be another kind of command, and need an id and a time", () => {
    const other = command("DeleteTopic", { tenant, name: "orders", commandId: orders.commandId })
    expect(refusal(withTopic, other)).toMatchObject({ _tag: "CommandIdReused", command: "CreateTopic" })
    expect(refusal(begun, { ...orders, commandId: "" })).toMatchObject({ field: "commandId" })
    expect(refusal(begun, { ...orders, commandId: "x".repeat(129) })).toMatchObject({ field: "commandId" })
    expect(refusal(begun, { ...orders, atMs: -1 })).toMatchObject({ field: "atMs" })
  })

  it("are remembered within bounds", () => {
    const sets = Array.from({ length: 3 * generationMax }, (_, at) =>
      command("SetConfig", { key: "k", value: at, commandId: `s${at}` })
    )
    const full = after(begun, ...sets)
    const { older, newer } = full.recentCommands
    expect(older.size + newer.size).toBeLessThanOrEqual(2 * generationMax)
    for (const recent of sets.slice(-generationMax)) expect(Result.getOrThrow(decide(full, recent)).events).toEqual([])
    expect(Result.getOrThrow(decide(full, sets[0] as MetadataCommand)).events).not.toEqual([])
  })

  it("are known to be remembered from a version on", () => {
    const sets = Array.from({ length: 2 * generationMax + 1 }, (_, at) =>
      command("SetConfig", { key: "k", value: at, commandId: `v${at}` })
    )
    const few = after(begun, ...sets.slice(0, 2 * generationMax - 1))
    // The tenant's own command is the first of the older generation.
    expect([few.recentCommands.older.size, few.recentCommands.newer.size]).toEqual([generationMax, generationMax])
    expect(few.recentCommands.olderFrom).toBe(begun.version)
    expect(reachesBackTo(few.recentCommands, begun.version)).toBe(true)
    const many = after(few, ...sets.slice(2 * generationMax - 1))
    const from = many.recentCommands.olderFrom
    expect(from).toBe(begun.version + 2 * generationMax)
    expect(reachesBackTo(many.recentCommands, begun.version)).toBe(false)
    expect(reachesBackTo(many.recentCommands, from - 2)).toBe(false)
    expect(reachesBackTo(many.recentCommands, from - 1)).toBe(true)
    expect(reachesBackTo(emptyImage.recentCommands, 0)).toBe(true)
  })
})
