import { readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { expect, it, onTestFinished, vi } from "vitest"
import { ErrorCode } from "../src/codec/ErrorCode.js"
import type { MirrorContext } from "../src/mirror/MirrorContext.js"
import { readOutputIds } from "../src/mirror/site/outputIds.js"
import { siteTopic } from "../src/admin/mirrorConfigs/siteQuestions.js"
import type { BrokerConnection } from "../src/client/BrokerConnection.js"
import { sourceError } from "../src/mirror/source/SourceError.js"
import type { Partition } from "../src/topics/Partition.js"

/** Returns a function that copies an output at a given time, while the source answers with an error code or else with the output's id. */
const connect = () => {
  const builder = new RecordBatchBuilder()
  builder.append(1, undefined, Buffer.from("effectmq-rules"))
  const batch = Buffer.from(builder.finish())
  const value = btoa(JSON.stringify([[1, readBatchHeader(batch).crc, btoa("i".repeat(16))]]))
  let errorCode: number | undefined
  const configs = async (_: unknown, [name]: ReadonlyArray<string>) =>
    new Map([[siteTopic, errorCode === undefined ? [{ name, value }] : sourceError("DescribeConfigs", errorCode)]])
  const context = {
    copiedTopics: () => new Map([["t", { state: {} }]]),
    source: { configs },
    host: { run: () => {} },
    topics: { sourcesOf: () => {} }
  } as unknown as MirrorContext
  const [connection, partition] = [{} as BrokerConnection, { topic: { name: "t" }, index: 0 } as Partition]
  const clock = vi.spyOn(performance, "now")
  onTestFinished(() => clock.mockRestore())
  return (atMs: number, code?: number) => {
    errorCode = code
    clock.mockReturnValue(atMs)
    return readOutputIds(context, connection, partition, [batch]).then(
      (store) => (store === undefined ? "without ids" : "with ids"),
      () => "fetched again"
    )
  }
}

it("fetches outputs again after a passing error, but not for ever", async () => {
  const copy = connect()
  expect(await copy(0, ErrorCode.requestTimedOut)).toBe("fetched again")
  expect(await copy(1)).toBe("with ids")
  // A node that is starting answers like an earlier release.
  expect(await copy(20_000, ErrorCode.unknownTopicOrPartition)).toBe("fetched again")
  expect(await copy(30_000, ErrorCode.unknownTopicOrPartition)).toBe("without ids")
  expect(await copy(32_000)).toBe("with ids")
})

it.each(["unknownTopicOrPartition", "topicAuthorizationFailed"] as const)(
  "does not wait for a release that answers %s, and seldom asks it",
  async (name) => {
    const copy = connect()
    expect([await copy(0, ErrorCode[name]), await copy(1), await copy(2000)]).toEqual(["without ids", "without ids", "with ids"])
  }
)
