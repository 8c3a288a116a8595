/**
 * The question before a command loses data.
 */
import process from "node:process"
import { Readable } from "node:stream"
import * as Effect from "effect/Effect"
import { afterEach, expect, it, vi } from "vitest"
import { confirmLoss, withConsent } from "../src/options/confirmation.js"
import { ConsentNeeded } from "../src/CliFailure.js"
import { lossByChange } from "@effectmq/schemas/admin/topicLoss"

afterEach(() => void vi.restoreAllMocks())

const outcome = async (typed: string, { confirm = confirmLoss, isTTY = true, yes = false } = {}) => {
  let asked = ""
  const stderr = { isTTY, write: (text: string) => void (asked += text) }
  vi.spyOn(process, "stdin", "get").mockReturnValue(Object.assign(Readable.from([typed]), { isTTY }) as never)
  vi.spyOn(process, "stderr", "get").mockReturnValue(stderr as never)
  const confirmed = await Effect.runPromise(Effect.isSuccess(confirm({ yes }, "This deletes t.")))
  return { asked, confirmed }
}

it("says what is lost on a terminal, and continues only after a yes", async () => {
  expect(await outcome("Y\n")).toEqual({ asked: expect.stringContaining("This deletes t."), confirmed: true })
  for (const typed of ["\n", "n\n", "yesterday\n", ""]) expect(await outcome(typed)).toMatchObject({ confirmed: false })
})

it("asks nothing in a script, or with --yes", async () => {
  expect(await outcome("", { isTTY: false })).toEqual({ asked: "", confirmed: true })
  expect(await outcome("", { yes: true })).toEqual({ asked: "", confirmed: true })
})

it("repeats a request that needs consent only after a yes, and fails in a script without --yes", async () => {
  const refusal = new ConsentNeeded({ kind: "failed", message: "The connector has 3 unsent messages." })
  const confirm: typeof confirmLoss = (options) => withConsent(options, ({ loss }) => (loss === "accept" ? Effect.void : refusal))
  expect(await outcome("", { confirm, isTTY: false })).toEqual({ asked: "", confirmed: false })
  expect(await outcome("", { confirm, isTTY: false, yes: true })).toEqual({ asked: "", confirmed: true })
  expect(await outcome("n\n", { confirm })).toMatchObject({ confirmed: false })
  expect(await outcome("y\n", { confirm })).toEqual({ asked: expect.stringContaining("3 unsent messages"), confirmed: true })
})

it("asks for the changes of a topic that delete records or replicas, and for no others", () => {
  const topic = { name: "t", engine: "file", cleanup: "delete", retentionMs: 60_000, replicas: 3 } as const
  expect(lossByChange(topic, { retentionMs: 1000 })).toContain("older than")
  expect(lossByChange(topic, { retentionBytes: 1024 })).toContain("per partition")
  expect(lossByChange(topic, { cleanup: "compact" })).toContain("newest record of each key")
  expect(lossByChange({ ...topic, cleanup: "compact" }, { cleanup: "delete" })).toContain("older than")
  expect(lossByChange(topic, { replicas: 1 })).toContain("all but 1 of its replicas")
  for (const change of [{}, { retentionMs: 120_000 }, { retentionMs: null }, { replicas: 5 }, { engine: "rocksdb" }])
    expect(lossByChange(topic, change)).toBeUndefined()
})
