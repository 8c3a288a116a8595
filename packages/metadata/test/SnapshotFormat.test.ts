import { finishAtOnce } from "@effectmq/schemas/Ticks"
import * as Either from "effect/Either"
import { expect, it } from "vitest"
import { apply } from "../src/core/apply.js"
import { chainStart } from "../src/core/EntryChain.js"
import { emptyImage } from "../src/core/Image.js"
import { imageToEvents } from "../src/core/imageToEvents.js"
import { SnapshotReader, writeSnapshot } from "../src/core/SnapshotFormat.js"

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
  const restored = Either.getOrThrow(reader.end()).image
  expect(imageToEvents(restored)).toEqual(imageToEvents(image))
  expect(Object.keys(countsByTenant).map((tenant) => restored.amqpByKey.sizeOf(tenant))).toEqual(Object.values(countsByTenant))
})
