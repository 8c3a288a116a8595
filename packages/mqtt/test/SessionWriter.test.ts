/** The end of a session deletes the keys of the client's next session, so it must never be the last thing that is written. */
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { expect, it, vi } from "vitest"
import { decodeHeader, headerKey } from "../src/sessions/core/SessionRecords.js"
import { SessionWriter } from "../src/persistence/SessionWriter.js"
import { full, manualRounds } from "./support/manualRounds.js"

const setUp = async () => {
  // With this limit, every session has a batch of its own.
  const { appends, begin, session, shard, time } = await manualRounds(8)
  const writer = new SessionWriter(shard, time)
  let storedHeader: Buffer | undefined
  /** Writes one round. `isStored` decides for each of its batches. */
  const round = (isStored: (index: number) => boolean) => {
    begin()
    for (const [index, { batch, done }] of appends.splice(0).entries()) {
      forEachRecord(batch, ({ key, value }) => {
        if (isStored(index) && String(key) === headerKey("device")) storedHeader = value
      })
      done(isStored(index) ? undefined : full, 0)
    }
  }
  return {
    round,
    session: () => session("device", { openGates: vi.fn() }),
    writer,
    stored: () => storedHeader && decodeHeader(storedHeader)
  }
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
