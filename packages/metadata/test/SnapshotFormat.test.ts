import { Hash } from "node:crypto"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import * as Result from "effect/Result"
import { expect, it, onTestFinished, vi } from "vitest"
import { apply } from "../src/core/image/apply.js"
import { chainStart } from "../src/core/log/EntryChain.js"
import { emptyImage } from "../src/core/image/Image.js"
import { imageToEvents } from "../src/core/image/imageToEvents.js"
import { SnapshotReader, writeSnapshot } from "../src/core/log/SnapshotFormat.js"

it.each([false, true])("restores the AMQP definitions of several tenants; other events follow them: %s", (areFollowed) => {
  const countsByTenant = { a: 700, "a-b": 1, c: 256, d: 33 }
  let image = emptyImage
  for (const [tenant, count] of Object.entries(countsByTenant)) {
    for (let at = 0; at < count; at++) {
      const definition = { kind: "queue", name: `q-${at}`, autoDelete: false, arguments: "" } as const
      image = apply(image, { _tag: "AmqpPut", tenant, definition }, image.version + 1)
    }
  }
  if (areFollowed) image = apply(image, { _tag: "ConfigSet", key: "log.level", value: "warn" }, image.version + 1)
  const reader = new SnapshotReader()
  for (const chunk of writeSnapshot({ image, point: chainStart }, 1000)) if (chunk !== undefined) finishAtOnce(reader.read(chunk))
  const restored = Result.getOrThrow(reader.end()).image
  expect(imageToEvents(restored)).toEqual(imageToEvents(image))
  expect(Object.keys(countsByTenant).map((tenant) => restored.amqpByKey.sizeOf(tenant))).toEqual(Object.values(countsByTenant))
})

it("digests many lines at once, and notices a changed or added byte wherever the chunks are cut", () => {
  let image = emptyImage
  for (let at = 0; at < 300; at++) image = apply(image, { _tag: "ConfigSet", key: `key-${at}`, value: "é" }, at + 1)
  const whole = Buffer.concat([...writeSnapshot({ image, point: chainStart }, 1000)].filter((chunk) => chunk !== undefined))
  const problemOf = (bytes: Buffer, chunkBytes: number) => {
    const reader = new SnapshotReader()
    for (let at = 0; at < bytes.length; at += chunkBytes) finishAtOnce(reader.read(bytes.subarray(at, at + chunkBytes)))
    return Result.match(reader.end(), { onFailure: (problem) => problem, onSuccess: () => undefined })
  }
  const changed = Buffer.from(whole.toString().replace("key-7", "kez-7"))
  const snapshots = [whole, changed, Buffer.concat([whole, Buffer.from("\n")]), whole.subarray(0, -1)]
  for (const chunkBytes of [7, 200, whole.length + 1]) {
    const problems = snapshots.map((bytes) => problemOf(bytes, chunkBytes))
    expect(problems).toEqual([undefined, "it does not match its checksum", "it has trailing data", "it ends too early"])
  }
  const updates = vi.spyOn(Hash.prototype, "update")
  onTestFinished(() => updates.mockRestore())
  problemOf(whole, whole.length)
  expect(updates.mock.calls.length).toBeLessThan(5)
})
