/**
 * The order of retained publishes that have waited for their owner, when the wait is long or the topics are many.
 */
import type { NodeStream } from "@effectmq/network/nodes/NodeStream"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { ManualShard } from "@effectmq/testing/fakes/ManualShard"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { RemovalBudget } from "../src/retained/Removals.js"
import { decodeFrame, encodeFrame } from "../src/cluster/retained/RetainedFrames.js"
import { RetainedHost } from "../src/cluster/retained/RetainedHost.js"
import { RetainedPages } from "../src/cluster/retained/RetainedPages.js"
import { WriteOrder } from "../src/cluster/retained/WriteOrder.js"
import { Message } from "../src/messages/Message.js"
import { appendMessage } from "../src/messages/MessageRecord.js"
import { Retained } from "../src/retained/Retained.js"

const messageOf = (topic: string, text: string) =>
  new Message(topic, Buffer.from(text), 0, text.length, 1, true, undefined, 1, 0, "device", undefined)

it("a will does not replace the later state of its device after the owner has needed three minutes to open", () => {
  const time = new ManualTime()
  const limits = { messagesMax: 10, bytesMax: 100_000, payloadBytesMax: 100 }
  const retained = Effect.runSync(Retained.open(new ManualShard(), time, limits))
  const order = new WriteOrder(time)
  const waiting: Array<(store: Retained) => void> = []
  const withStore = (_: string, use: (store: Retained) => void) => void waiting.push(use)
  const parts = { time, pages: new RetainedPages("start", time), order, layoutId: "", withStore }
  const stream = { send: () => {}, hold: () => () => {} } as unknown as NodeStream
  const write = (groupId: number, text: string, waitedMs: number) => {
    const builder = new RecordBatchBuilder()
    appendMessage(builder, messageOf("state", text))
    const header = { is: "write", number: 1, tenant: "default", layout: "", groupId, waitedMs } as const
    new RetainedHost(stream, parts, new Set()).onFrame(encodeFrame(header, builder.finish()))
  }
  write(2, "online", 0)
  write(3, "offline", 500)
  time.advance(180_000)
  order.tick()
  for (const use of waiting) use(retained)
  expect(String(retained.get("state")?.message.payload)).toBe("online")
})

it("remembers as many topics as the tenant has stored, and as many more as its limit says", () => {
  const order = new WriteOrder(new ManualTime())
  const store = {
    count: 3,
    limits: { orderedTopicsMax: 2 },
    isTooLarge: () => false,
    refusesRemoval: () => false
  } as unknown as Retained
  const admit = (index: number, groupId: number, waitedMs: number) =>
    order.admit("", store, { topic: String(index) } as Message, { groupId, waitedMs })
  order.watch()
  for (let index = 0; index < 6; index++) admit(index, 2, 0)
  expect([admit(4, 3, 500), admit(5, 3, 500)]).toEqual([false, true])
})

it("the owner lists a removal as refused if it has no room to remember it", () => {
  const time = new ManualTime()
  const shard = new ManualShard()
  const retained = Effect.runSync(Retained.open(shard, time, { messagesMax: 10, bytesMax: 1000, payloadBytesMax: 100 }, true))
  retained.limits = { ...retained.limits, removalsBytesMax: 0 }
  retained.removals?.share(new RemovalBudget(), () => "outage")
  const withStore = (_: string, use: (store: Retained) => void) => use(retained)
  const parts = { time, pages: new RetainedPages("start", time), order: new WriteOrder(time), layoutId: "", withStore }
  const answers: Array<unknown> = []
  const stream = { send: (frame: Buffer) => answers.push(decodeFrame(frame).header), hold: () => () => {} }
  const builder = new RecordBatchBuilder()
  appendMessage(builder, messageOf("state", "online"))
  appendMessage(builder, messageOf("state", ""))
  const header = {
    is: "write",
    number: 1,
    tenant: "default",
    layout: "",
    groupId: 2,
    waitedMs: 0
  } as const
  new RetainedHost(stream as unknown as NodeStream, parts, new Set()).onFrame(encodeFrame(header, builder.finish()))
  time.endTick()
  shard.commit()
  expect(answers).toEqual([{ is: "written", number: 1, refused: [1] }])
  expect(retained.get("state")?.message.payload.toString()).toBe("online")
})
