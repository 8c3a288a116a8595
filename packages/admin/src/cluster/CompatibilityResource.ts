/**
 * `/cluster/compatibility`: shows the cluster's compatibility level and the notes of a migration, and raises the level.
 */
import { isFinalized, levelOf, upgradeNeededToFinalize } from "@effectmq/metadata/core/cluster/compatibility"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { CompatibilityStatus, MigrationNote, PendingChange } from "@effectmq/schemas/admin/Compatibility"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { defaultTenant } from "@effectmq/schemas/Ids"
import {
  compatibilityLevel,
  compatibilityLevelName,
  migrationNotes,
  newestLevel,
  previousLevel,
  previousRelease
} from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Effect from "effect/Effect"
import { AdminError, audited, badRequest, ofMetadata, ok } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"

const endOfDowngrades: PendingChange = {
  name: "end-of-downgrades",
  level: newestLevel,
  description: `Nodes can no longer go back to release ${previousRelease}, except with a backup from before the level was raised.`,
  defaults: []
}

/** The note on a paused connector or rule stays until that job is resumed or changed. The others stay until the upgrade is finished. */
const openNotesOf = (image: Image): ReadonlyArray<MigrationNote> =>
  Definitions.list(image, migrationNotes)
    .filter(({ revision, tenant, value: { paused } }) =>
      paused === undefined
        ? !isFinalized(image)
        : image.definitions.setOf(paused.kind, tenant).byName.get(paused.name)?.revision === revision
    )
    .map(({ tenant, value }) => ({ tenant, ...value }))

const status = Effect.gen(function* () {
  const image = (yield* Metadata).image()
  const pending = isFinalized(image) ? [] : [endOfDowngrades]
  return ok({ level: levelOf(image), newestLevel, pending, migrationNotes: openNotesOf(image) } satisfies CompatibilityStatus)
})

/** The result is the level before the change. */
const decideRaise = (image: Image, level: number) =>
  Effect.gen(function* () {
    const before = levelOf(image)
    if (level === before) return { steps: [], result: before }
    if (level < before) {
      const message = `the compatibility level is ${before} and cannot be lowered`
      return yield* Effect.fail(new AdminError({ status: 409, error: "LevelIsHigher", message }))
    }
    const tooOld = upgradeNeededToFinalize(image)
    if (tooOld !== undefined) return yield* Effect.fail(tooOld)
    const revision = Definitions.get(image, compatibilityLevel, defaultTenant, compatibilityLevelName)?.revision ?? 0
    return { steps: [Definitions.put(compatibilityLevel, compatibilityLevelName, { level }, revision)], result: before }
  })

const raise = handle(coreRoutes, "PUT /cluster/compatibility", function* (request) {
  const { level } = yield* request.body()
  if (level < 1 || level > newestLevel) {
    return yield* Effect.fail(
      badRequest(`this node knows the compatibility levels ${previousLevel} and ${newestLevel}, not ${level}`)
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
