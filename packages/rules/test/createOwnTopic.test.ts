import { expect, it } from "@effect/vitest"
import { ServerSettings } from "@effectmq/admin/ServerSettings"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { connectorSetting } from "@effectmq/schemas/metadata/Connector"
import * as ShardEngines from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import { createOwnTopic } from "../src/admin/topics.js"

it.live("a connector that takes over a topic keeps a setting that is changed at the same time", () =>
  Effect.gen(function* () {
    const controller = yield* Controller
    const name = { tenant: "default", name: "t" }
    const setting = { key: "max.message.bytes", value: "1000" }
    yield* controller.submit({ _tag: "CreateTopic", ...(yield* stamp), ...name })
    const change = yield* Effect.cached(
      controller.submit({ _tag: "ConfigureTopic", ...(yield* stamp), ...name, settings: [setting] })
    )
    const submit: typeof controller.submit = (command) => Effect.andThen(change, controller.submit(command))

    yield* createOwnTopic("default", "t", "c", "a/#").pipe(
      Effect.provideService(Controller, { ...controller, submit }),
      Effect.provideService(ServerSettings, {} as never)
    )
    const topic = topicOf((yield* Metadata).image(), "default", "t")
    expect(topic?.mqttFilter).toBe("a/#")
    expect(topic?.settings).toEqual(expect.arrayContaining([setting, { key: connectorSetting, value: "c" }]))
  }).pipe(Effect.provide([MetadataStore.layerMemory(), ShardEngines.layer<never, never>({})]))
)
