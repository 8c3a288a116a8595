/**
 * `/config`: what the node runs with; and what the cluster's metadata says over what its nodes were started with.
 */
import { sameConfig } from "@effectmq/metadata/core/deciders/preconditions"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { restartNote } from "@effectmq/schemas/config/AtStart"
import { judgeChange, type StoredValue } from "@effectmq/schemas/config/DynamicSettings"
import { environmentNameOf } from "@effectmq/schemas/config/Settings"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { retentionMsOfSetting } from "@effectmq/schemas/metadata/defaultRetention"
import { checkConsent } from "../callers/checkConsent.js"
import { lossByDefaultRetention } from "../topics/lossByDefaultRetention.js"
import { handle } from "../http/handle.js"
import { runningEntries } from "@effectmq/schemas/admin/ConfigEntries"
import { clashes, configuredNow, ServerSettings } from "../ServerSettings.js"
import { AdminError, audited, badRequest, notFound, ok, readThenWrite } from "../http/AdminRequest.js"

const entries = Effect.map(ServerSettings, (settings) => runningEntries(configuredNow(settings), settings.overlaid.current))

const entryOf = (name: string) => Effect.map(entries, (all) => all.find((each) => each.key === name))

const showKey = handle(coreRoutes, "GET /config/:key", function* (request) {
  const name = request.params.key
  const entry = yield* entryOf(name)
  return entry === undefined ? yield* Effect.fail(notFound(`unknown configuration key ${name}`)) : ok(entry)
})

/** The value to keep; refused where it does not fit what this node was started with. */
const judged = (name: string, value: unknown) =>
  Effect.gen(function* () {
    const configured = configuredNow(yield* ServerSettings)
    const stored: Iterable<readonly [string, StoredValue]> = (yield* Metadata).image().configByKey.inOrder()
    const verdict = judgeChange(configured, stored, clashes, name, value)
    if (Result.isSuccess(verdict)) return verdict.success
    if (verdict.failure._tag === "ConfigError") return yield* Effect.fail(badRequest(verdict.failure.message))
    return yield* Effect.fail(
      new AdminError({
        status: 409,
        error: "ReadAtStart",
        message:
          `${name} is read when a node starts: ${verdict.failure.reason}. It needs a restart: ` +
          `set it in the file, as ${environmentNameOf(name)} or with --set, and start the node again` +
          (restartNote(name) === undefined ? "" : `. ${restartNote(name)}`)
      })
    )
  })

/** Two settings can each be valid alone and conflict with each other, so a change applies only to the configuration that it was judged with. */
const otherKeysUnchanged = Effect.map(Metadata, (metadata) => [sameConfig(metadata.image())])

const retentionKey = "kafka.topic.retentionSeconds"

const lossBySetting = (name: string, value: unknown) =>
  name === retentionKey && typeof value === "number" ? lossByDefaultRetention(retentionMsOfSetting(value)) : Effect.undefined

/** No topic could be created with a default engine that the node lacks. `journal` is the engine `file` with replicas. */
const checkDefaultEngine = (name: string, value: unknown) =>
  Effect.gen(function* () {
    if (name !== "storage.engine" || value === "file" || value === "journal") return
    const engines = (yield* ShardEngines).all.map((engine) => engine.name)
    if (!engines.some((engine) => engine === value))
      return yield* badRequest(
        `${name}: this node has no engine ${String(value)}, only ${engines.join(", ")}. Start the nodes with its settings first`
      )
  })

const setKey = handle(coreRoutes, "PUT /config/:key", function* (request) {
  const name = request.params.key
  const wished = yield* request.body()
  const attempt = Effect.gen(function* () {
    const before = (yield* entryOf(name))?.value
    const preconditions = yield* otherKeysUnchanged
    const value = yield* judged(name, wished.value ?? null)
    if (value === undefined) return yield* Effect.die(new Error("a judged value is a value"))
    yield* checkDefaultEngine(name, value)
    yield* checkConsent(yield* request.query(), lossBySetting(name, value))
    yield* (yield* Controller).submit({ _tag: "SetConfig", ...(yield* stamp), key: name, value, preconditions })
    return { before, value }
  })
  const { before, value } = yield* readThenWrite(attempt)
  // Secrets cannot be set here, so the value may be told.
  yield* audited(defaultTenant, "config-set", name, JSON.stringify(value), { before, after: value })
  return ok((yield* entryOf(name))!)
})

/** Answers with what holds instead; with nothing where the key is of another version. */
const unsetKey = handle(coreRoutes, "DELETE /config/:key", function* (request) {
  const name = request.params.key
  const attempt = Effect.gen(function* () {
    const before = (yield* entryOf(name))?.value
    const preconditions = yield* otherKeysUnchanged
    yield* judged(name, undefined)
    yield* checkConsent(yield* request.query(), lossBySetting(name, configuredNow(yield* ServerSettings).settings[retentionKey]))
    yield* (yield* Controller).submit({ _tag: "UnsetConfig", ...(yield* stamp), key: name, preconditions })
    return before
  })
  const before = yield* readThenWrite(attempt)
  const entry = yield* entryOf(name)
  yield* audited(defaultTenant, "config-unset", name, undefined, { before, after: entry?.value })
  return ok(entry ?? null)
})

export const handlers = [handle(coreRoutes, "GET /config", () => Effect.map(entries, ok)), showKey, setKey, unsetKey]
