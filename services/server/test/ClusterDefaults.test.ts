import { apply } from "@effectmq/metadata/core/apply"
import { decide } from "@effectmq/metadata/core/decide"
import { emptyImage } from "@effectmq/metadata/core/Image"
import type { Resolved } from "@effectmq/schemas/config/Settings"
import * as Either from "effect/Either"
import { expect, it } from "vitest"
import { withClusterDefaults } from "../src/internal/withClusterDefaults.js"

const createdBy = (release: string | undefined) =>
  Either.getOrThrow(
    decide(emptyImage, { _tag: "CreateCluster", commandId: "c", atMs: 1, clusterId: "id", release })
  ).events.reduce((image, event) => apply(image, event, image.version + 1), emptyImage)

it("only a new cluster gets the newer defaults, and a configured value stays", () => {
  const settings = { "mqtt.countMemoryOverhead": false, "mqtt.delayed.bytesMax": 5 }
  const sources = { "mqtt.countMemoryOverhead": { kind: "default" }, "mqtt.delayed.bytesMax": { kind: "flag" } }
  const resolved = { settings, sources } as unknown as Resolved
  expect(withClusterDefaults(resolved, createdBy(undefined)).settings).toEqual(settings)
  expect(withClusterDefaults(resolved, createdBy("0.7.1")).settings).toEqual({ ...settings, "mqtt.countMemoryOverhead": true })
})
