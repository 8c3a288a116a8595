/**
 * The limit on the messages that a group of gRPC consumers has not acknowledged.
 */
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { LiveCell } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { Cursors } from "../src/consumers/Cursors.js"
import { SharedReader } from "../src/consumers/SharedReader.js"
import { Capacities } from "../src/broker/Capacities.js"
import { groupRules } from "../src/broker/groupRules.js"

it("a group at the limit gets no new messages until the limit is raised, and the log names the setting", async () => {
  const limitedTo = (max: number) => ({ "rocketmq.groups.unacknowledgedMax": max }) as Settings
  const settings = new LiveCell(limitedTo(2))
  const lines: Array<string> = []
  const capacities = new Capacities(settings, (line) => lines.push(line))
  const builder = new RecordBatchBuilder()
  for (let count = 0; count < 5; count++) builder.append(1, undefined, Buffer.from("x"))
  const read = { batches: [builder.finish()], nextOffset: 5, startOffset: 0, endOffset: 5, sizeBytes: 1 }
  const policyOf = () => ({ isOrdered: false, deliveryCountMax: 5 })
  const rules = { ...groupRules({ capacities, settings, rights: {} } as never), policyOf, filterOf: () => () => true }
  const cursors = Object.assign(Effect.runSync(Cursors.open(new ManualShard())), { save: () => Effect.void })
  const topic = { tenant: "default", name: "orders", topicId: 7, partitions: 1 }
  const reader = new SharedReader(topic as never, "billing", cursors, {
    budget: noBudget,
    rules,
    Read: () => Effect.succeed(read)
  } as never)
  const call = { holder: "c", filter: "", countMax: 10, leaseMs: 60_000, waitMs: 0 }
  const receive = async () => (await Effect.runPromise(reader.receive(call as never))).map(({ receipt }) => receipt.offset)
  expect([await receive(), await receive()]).toEqual([[0, 1], []])
  expect(lines).toEqual([expect.stringContaining("see rocketmq.groups.unacknowledgedMax")])
  settings.set(limitedTo(3))
  expect(await receive()).toEqual([2])
})
