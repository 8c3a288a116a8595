/**
 * An engine that is opened with the first shard that is made in it, or at the start where it was used before: a node that never uses it
 * loads nothing for it.
 */
import * as Latch from "effect/Latch"
import type { EngineName } from "@effectmq/schemas/Ids"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { PreparedBackup } from "../ports/EngineBackup.js"
import { ShardEngine, type ShardEngineService } from "../ShardEngine.js"
import type { StorageError } from "../StorageError.js"

export interface OnDemandOptions {
  readonly name: EngineName
  readonly batchBytesMax: number
  readonly engine: Layer.Layer<ShardEngine, StorageError>
  /** Whether something is stored in it already. */
  readonly isUsed: () => boolean
  /** Why it cannot be opened here; undefined where nothing speaks against it. */
  readonly missing: () => string | undefined
}

export const onDemand = ({
  batchBytesMax,
  engine,
  isUsed,
  missing,
  name
}: OnDemandOptions): Layer.Layer<ShardEngine, StorageError> =>
  Layer.effect(
    ShardEngine,
    Effect.gen(function* () {
      const scope = yield* Effect.scope
      const one = inTurns(1)
      let opened: ShardEngineService | undefined
      const open = one(
        Effect.suspend(() =>
          opened !== undefined
            ? Effect.succeed(opened)
            : Effect.map(Layer.buildWithScope(engine, scope), (context) => (opened = Context.get(context, ShardEngine)))
        )
      )
      // Without its binary the node still starts. What is stored is then unavailable, and must not be taken for absent.
      let unavailable: Effect.Effect<never, StorageError> | undefined
      if (isUsed()) {
        yield* Effect.catchIf(
          open,
          ({ reason }) => reason === "no-engine",
          (error) => {
            unavailable = Effect.fail(error)
            return Effect.logError(`topics and queues are unavailable: ${error.message}`)
          }
        )
      }
      // An engine that was captured as empty must not hand out its first shard during the backup's pause.
      const unpaused = yield* Latch.make(true)
      // The engine may be opened between the preparation and the capture.
      const prepareBackup = Effect.map(
        Effect.scope,
        (backupScope): PreparedBackup => ({
          capture: Effect.gen(function* () {
            yield* Effect.acquireRelease(unpaused.close, () => unpaused.open)
            if (opened?.prepareBackup === undefined) return { files: unavailable ?? Effect.succeed(Stream.empty) }
            return yield* (yield* Scope.provide(opened.prepareBackup, backupScope)).capture
          })
        })
      )
      const service: ShardEngineService = {
        name,
        batchBytesMax,
        open: (id, options) => Effect.flatMap(open, (engine) => unpaused.whenOpen(engine.open(id, options))),
        list: Effect.suspend(() => opened?.list ?? unavailable ?? Effect.succeed([])),
        remove: (id) => Effect.suspend(() => opened?.remove(id) ?? unavailable ?? Effect.void),
        erasePredecessor: (tenant) => Effect.suspend(() => opened?.erasePredecessor?.(tenant) ?? Effect.void),
        clean: Effect.suspend(() => opened?.clean ?? Effect.void),
        rewrite: (rewrite) => Effect.suspend(() => opened?.rewrite?.(rewrite) ?? unavailable ?? Effect.succeed({})),
        sync: Effect.suspend(() => opened?.sync ?? Effect.void),
        fenced: () => opened?.fenced(),
        backup: Effect.suspend(() => opened?.backup ?? unavailable ?? Effect.succeed(Stream.empty)),
        prepareBackup,
        scrub: Stream.suspend(() => opened?.scrub ?? Stream.empty),
        unsupported: (options) => (opened === undefined ? missing() : opened.unsupported?.(options))
      }
      return service
    })
  )
