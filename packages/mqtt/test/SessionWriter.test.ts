/** The end of a session deletes the keys of the client's next session, so it must never be the last thing that is written. */
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import type { Time } from "@effectmq/messaging/Time"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import { expect, it, vi } from "vitest"
import type { Session } from "../src/core/Session.js"
import { decodeHeader, headerKey } from "../src/core/SessionRecords.js"
import { SessionWriter } from "../src/SessionWriter.js"
import { MqttWorld } from "./support/MqttWorld.js"

const full = new StorageError({ reason: "full", message: "no space is left" })

const setUp = async () => {
  const world = await MqttWorld.make()
  world.connect("device", { clean: false, properties: { sessionExpiryInterval: 100 } })
  const header = (world.tenant.registry.get("device") as Session).header()
  const appends: Array<{ readonly batch: Buffer; readonly done: AppendCallback }> = []
  const tasks: Array<() => void> = []
  const append = (batch: Uint8Array, done: AppendCallback) => appends.push({ batch: Buffer.from(batch), done })
  const time = {
    nowMs: () => 1,
    afterTick: (task: () => void) => tasks.push(task),
    after: (_: number, task: () => void) => tasks.push(task)
  }
  // With this limit, every session has a batch of its own.
  const writer = new SessionWriter({ append, appendBytesMax: () => 8 } as unknown as Shard, time as unknown as Time)
  let storedHeader: Buffer | undefined
  /** Writes one round. `isStored` decides for each of its batches. */
  const round = (isStored: (index: number) => boolean) => {
    while (tasks.length > 0) tasks.shift()?.()
    for (const [index, { batch, done }] of appends.splice(0).entries()) {
      forEachRecord(batch, ({ key, value }) => {
        if (isStored(index) && String(key) === headerKey("device")) storedHeader = value
      })
      done(isStored(index) ? undefined : full, 0)
    }
  }
  const session = () => {
    const gates = { takeGates: () => ["gate"], openGates: vi.fn(), putBackGates: () => {}, storageFailed: () => {} }
    return { clientId: "device", header: () => header, ...gates } as unknown as Session
  }
  return { round, session, writer, stored: () => storedHeader && decodeHeader(storedHeader) }
}

it.each([
  ["both", () => false],
  ["only the end", (index: number) => index === 1],
  ["only the new session", (index: number) => index === 0]
])("keeps the new session when the first round has refused %s", async (_, isStored) => {
  const { round, session, stored, writer } = await setUp()
  const [old, next] = [session(), session()]
  writer.marks(old).ended = []
  writer.marks(next).header = true
  round(isStored)
  expect(next.openGates).not.toHaveBeenCalled()
  round(() => true)
  expect(next.openGates).toHaveBeenCalledOnce()
  expect(stored()).toMatchObject({ expirySeconds: 100 })
})

it("leaves an expired session if only the first part of its end is stored", async () => {
  const { round, session, stored, writer } = await setUp()
  const old = session()
  writer.marks(old).ended = Array.from({ length: 200 }, (_, index) => `${index}/${"x".repeat(3000)}`)
  round((index) => index === 0)
  expect([stored()?.expirySeconds, vi.mocked(old.openGates).mock.calls]).toEqual([0, []])
  round(() => true)
  expect([stored(), vi.mocked(old.openGates).mock.calls.length]).toEqual([undefined, 1])
})
