/**
 * `/cluster/compatibility`: shows the cluster's compatibility level with the changes that it holds back, and raises it.
 */
import { levelOf, upgradeNeededFor } from "@effectmq/metadata/core/cluster/compatibility"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { CompatibilityStatus, PendingChange } from "@effectmq/schemas/admin/Compatibility"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { atStartReason } from "@effectmq/schemas/config/AtStart"
import { type Change, changes, newestLevel, olderDefaultsAt, oldestLevel } from "@effectmq/schemas/config/Compatibility"
import { defaults, type KeyName, type Resolved } from "@effectmq/schemas/config/Settings"
import { isConfigured } from "@effectmq/schemas/config/withDefaultsAt"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { compatibilityLevel, compatibilityLevelName } from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Effect from "effect/Effect"
import { AdminError, audited, badRequest, ofMetadata, ok } from "../http/AdminRequest.js"
import { ServerSettings } from "../ServerSettings.js"
import { handle } from "../http/handle.js"

const pendingChange = (name: string, { defaultsBefore = {}, description, level }: Change, running: Resolved): PendingChange => {
  const after = { ...defaults, ...olderDefaultsAt(level) }
  const changed = (Object.keys(defaultsBefore) as Array<KeyName>).map((key) => ({
    key,
    before: defaultsBefore[key],
    after: after[key],
    isConfigured: isConfigured(running, key),
    needsRestart: atStartReason(key) !== undefined
  }))
  return { name, level, description, defaults: changed }
}

const status = Effect.gen(function* () {
  const level = levelOf((yield* Metadata).image())
  const running = (yield* ServerSettings).overlaid.current.resolved
  const pending = Object.entries(changes)
    .filter(([, change]) => change.level > level)
    .map(([name, change]) => pendingChange(name, change, running))
  return ok({ level, newestLevel, pending } satisfies CompatibilityStatus)
})

/** The result is the level before the change. */
const decideRaise = (image: Image, level: number) =>
  Effect.gen(function* () {
    const before = levelOf(image)
    if (level === before) return { steps: [], result: before }
    if (level < before) {
      const message = `the compatibility level is ${before} and cannot be lowered: configure the earlier defaults that you need`
      return yield* Effect.fail(new AdminError({ status: 409, error: "LevelIsHigher", message }))
    }
    const tooOld = upgradeNeededFor(image, level)
    if (tooOld !== undefined) return yield* Effect.fail(tooOld)
    const revision = Definitions.get(image, compatibilityLevel, defaultTenant, compatibilityLevelName)?.revision ?? 0
    return { steps: [Definitions.put(compatibilityLevel, compatibilityLevelName, { level }, revision)], result: before }
  })

const raise = handle(coreRoutes, "PUT /cluster/compatibility", function* (request) {
  const { level } = yield* request.body()
  if (level < oldestLevel || level > newestLevel) {
    return yield* Effect.fail(
      badRequest(`this node knows the compatibility levels ${oldestLevel} to ${newestLevel}, not ${level}`)
    )
  }
  const before = yield* Effect.mapError(
    Definitions.update(defaultTenant, (image) => decideRaise(image, level)),
    (error) => (error instanceof AdminError ? error : ofMetadata(error))
  )
  if (before !== level) yield* audited("", "cluster-compatibility", String(level), `from level ${before}`)
  return yield* status
})

export const handlers = [handle(coreRoutes, "GET /cluster/compatibility", () => status), raise]
