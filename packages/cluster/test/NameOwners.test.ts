import { readFileSync } from "node:fs"
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { linesOf, shardOf } from "@effectmq/testing/fakes/goldenRecords"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { NameOwners } from "../src/deletion/NameOwners.js"

const golden = readFileSync(new URL("../../../schemas/golden/state-topics-1.txt", import.meta.url), "utf8")
const open = (shard: Shard) =>
  Effect.runSync(NameOwners.open({ open: () => Effect.succeed(shard) } as unknown as ShardEngineService))
const kept = [
  ["default/old", { history: "c1/", topicId: 3 }],
  ["default/orders", { history: "c1/restored-9", topicId: 12, createdAtMs: 1_700_000_000_000 }],
  ["acme/", { history: "c1/", createdAtMs: 1_700_000_000_001, version: 15 }]
] as const

afterEach(() => void vi.useRealTimers())

it("writes and reads the golden records", () => {
  const shard = new ManualShard()
  const owners = open(shard)
  owners.set([...kept, ["default/gone", { history: "c1/", topicId: 4 }]])
  owners.set([["default/gone", undefined]])
  shard.commit()
  expect(linesOf(shard)).toBe(golden)
  expect([...open(shardOf(golden)).byKey]).toEqual(kept)
})

it("writes a refused change again", () => {
  vi.useFakeTimers()
  const shard = new ManualShard()
  open(shard).set(kept)
  shard.fail()
  vi.runAllTimers()
  shard.commit()
  expect([...open(shard).byKey]).toEqual(kept)
})
