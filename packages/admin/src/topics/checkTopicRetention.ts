/**
 * A short retention empties a topic just as deleting it does. So a caller who may not delete a topic may not choose how its records are kept
 * either, whether the topic exists yet or not.
 */
import { isDeepStrictEqual } from "node:util"
import type { ConfigureTopicBody, CreateTopicBody } from "@effectmq/schemas/admin/Topics"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Effect from "effect/Effect"
import { checkNotDenied, deniesWriting } from "../callers/CallerRights.js"
import { ServerSettings } from "../ServerSettings.js"

const retentionFields = ["retentionMs", "retentionBytes", "cleanup", "engine", "durability", "settings"] as const

type Retention = { readonly [Field in (typeof retentionFields)[number]]?: unknown }

/** Whether the request changes a field that decides which records are kept. Repeating a current value is not a change. */
const changesRetention = (before: Retention, requested: Retention): boolean =>
  retentionFields.some((field) => {
    const unset = field === "settings" ? [] : null
    return requested[field] !== undefined && !isDeepStrictEqual(requested[field], before[field] ?? unset)
  })

const differsFromDefaults = (retention: Retention) =>
  Effect.map(ServerSettings, ({ live }) =>
    changesRetention({ cleanup: "delete", durability: "fsync", engine: live.current["storage.engine"] }, retention)
  )

const targetOf = (name: string, { mqttFilter, settings }: Pick<ConfigureTopicBody, "mqttFilter" | "settings">) => ({
  name,
  ...(typeof mqttFilter === "string" ? { mqttFilter } : {}),
  settings: settings ?? []
})

const checkTopic = (tenant: string, topic: Parameters<typeof deniesWriting>[1]) =>
  checkNotDenied(tenant, `choose how the records of the topic ${topic.name} are kept`, (permissions) =>
    deniesWriting(permissions, topic)
  )

/** Creating a denied topic with the defaults discards nothing, and is allowed. */
export const checkMayCreate = (tenant: string, name: string, requested: CreateTopicBody) =>
  Effect.gen(function* () {
    if (yield* differsFromDefaults(requested)) yield* checkTopic(tenant, targetOf(name, requested))
  })

export const checkMayConfigure = (before: Topic, requested: ConfigureTopicBody) =>
  Effect.gen(function* () {
    const after = { ...before, ...requested }
    const isChanged = changesRetention(before, requested)
    if (isChanged) yield* checkTopic(before.tenant, before)
    // The caller could also set the retention first, and bind the topic to a denied filter afterwards.
    const isRebound = typeof after.mqttFilter === "string" && after.mqttFilter !== before.mqttFilter
    if (isChanged || (isRebound && (yield* differsFromDefaults(after))))
      yield* checkTopic(before.tenant, targetOf(before.name, after))
  })
