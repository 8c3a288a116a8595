/**
 * This process's side of `BackupRpcs`. It pauses writes for any coordinator, and captures its engines for an HTTP request that it has admitted.
 *
 * Invariants
 * - A pause ends after `pauseMsMax`, whatever happens to the coordinator.
 * - The scope of the HTTP request owns the captured files.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import type { Metadata } from "@effectmq/metadata/Metadata"
import * as NodeRpc from "@effectmq/network/nodes/rpc/NodeRpc"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import { type BackupFindings, BackupRefused, BackupRpcs, backupChannel } from "@effectmq/schemas/rpc/BackupRpcs"
import { IsDeletedShard } from "@effectmq/storage/ports/EngineBackup"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import * as Scope from "effect/Scope"
import { type EngineFiles, type PreparedEngines, prepareEngines } from "./prepareEngines.js"
import { watchDeletions } from "./watchDeletions.js"

export const pauseMsMax = 3_000
/** How long a request waits for its capture. An HTTP client such as `fetch` gives up after five minutes. */
export const captureMsMax = 240_000
/** How much later than the coordinator's request the requests to the other nodes may arrive. */
const arrivalMsMax = 30_000

interface Request {
  readonly backupId: string
  readonly otherProcessIds: ReadonlyArray<number>
  readonly scope: Scope.Scope
  readonly findings: Deferred.Deferred<BackupFindings>
  attemptScope?: Scope.Closeable
  prepared?: PreparedEngines
  collect?: Effect.Effect<EngineFiles, StorageError>
}

export const unavailable = (message: string) => BackupRefused.make({ status: 503, message })
const refused = ({ message, reason }: StorageError) => BackupRefused.make({ status: reason === "locked" ? 409 : 507, message })
const notRequested = unavailable("it has no request for this backup")
const childOf = (scope: Scope.Scope) => Scope.fork(scope)

const make = Effect.gen(function* () {
  const services = yield* Effect.context<ShardEngines>()
  const { groups, transport } = yield* ClusterContext
  const layerScope = yield* Effect.scope
  const deletions = yield* watchDeletions
  const pausesById = new Map<string, Scope.Closeable>()
  let current: Request | undefined

  const requestOf = (backupId: string) =>
    Effect.suspend(() => (current?.backupId === backupId ? Effect.succeed(current) : Effect.fail(notRequested)))

  const resume = (pauseId: string) =>
    Effect.suspend(() => {
      const pause = pausesById.get(pauseId)
      pausesById.delete(pauseId)
      return pause === undefined ? Effect.succeed(false) : Effect.as(Scope.close(pause, Exit.void), true)
    }).pipe(Effect.uninterruptible)

  const beginPause = (pauseId: string) =>
    Effect.gen(function* () {
      const pause = pausesById.get(pauseId) ?? (yield* childOf(layerScope))
      pausesById.set(pauseId, pause)
      const warning = Effect.logWarning(`writes resume because a backup was not captured within ${pauseMsMax} ms`)
      yield* Effect.when(warning, resume(pauseId)).pipe(Effect.delay(pauseMsMax), Effect.interruptible, Effect.forkIn(layerScope))
      return pause
    }).pipe(Effect.uninterruptible)

  const calls = {
    PrepareBackup: ({ backupId }: { readonly backupId: string }) =>
      Effect.gen(function* () {
        const request = yield* Effect.retry(requestOf(backupId), Schedule.upTo(Schedule.spaced(20), { duration: arrivalMsMax }))
        if (request.attemptScope !== undefined) yield* Scope.close(request.attemptScope, Exit.void)
        request.attemptScope = yield* childOf(request.scope)
        if (transport !== undefined) yield* deletions.settled
        request.prepared = yield* prepareEngines.pipe(
          Effect.provideService(IsDeletedShard, deletions.isDeleted),
          Scope.provide(request.attemptScope),
          Effect.provide(services),
          Effect.mapError(refused)
        )
        return request.otherProcessIds
      }),
    PauseCommits: ({ nodeIds, pauseId }: { readonly pauseId: string; readonly nodeIds: ReadonlyArray<number> }) =>
      Effect.flatMap(beginPause(pauseId), (pause) => Scope.provide(groups?.pauseCommits(nodeIds) ?? Effect.succeed([]), pause)),
    CaptureBackup: ({ backupId, pauseId }: { readonly backupId: string; readonly pauseId: string }) =>
      Effect.gen(function* () {
        const request = yield* requestOf(backupId)
        if (request.prepared === undefined) return yield* Effect.fail(notRequested)
        const { capture } = request.prepared
        const pause = pausesById.get(pauseId)
        // The coordinator learns of an expired pause when it resumes, and may still use the capture of its last attempt.
        const captured = pause === undefined ? Effect.scoped(capture) : Scope.provide(capture, pause)
        request.collect = (yield* Effect.mapError(captured, refused)).collect
      }).pipe(Effect.asVoid),
    ResumeWrites: ({ pauseId }: { readonly pauseId: string }) => resume(pauseId),
    SendBackup: ({ backupId, findings }: { readonly backupId: string; readonly findings: BackupFindings }) =>
      Effect.asVoid(Effect.flatMap(requestOf(backupId), (request) => Deferred.succeed(request.findings, findings)))
  }
  if (transport !== undefined) {
    const handlers = yield* Layer.build(BackupRpcs.toLayer(calls))
    yield* NodeRpc.serve(BackupRpcs, backupChannel).pipe(
      Effect.provide(handlers),
      Effect.provideService(NodeTransport, transport)
    )
  }

  /** Admits an HTTP request until the scope closes. `captured` waits until the coordinator has captured this process. */
  const admit = (backupId: string, otherProcessIds: ReadonlyArray<number>) =>
    Effect.gen(function* () {
      const request: Request = {
        backupId,
        otherProcessIds,
        scope: yield* Effect.scope,
        findings: yield* Deferred.make<BackupFindings>()
      }
      const busy = BackupRefused.make({ status: 409, message: "another copy is being made" })
      yield* Effect.acquireRelease(
        Effect.suspend(() => ((current ??= request) === request ? Effect.void : Effect.fail(busy))),
        () => Effect.sync(() => void (current = undefined))
      )
      const onTimeout = () => unavailable(`the backup was not captured within ${captureMsMax / 1000} s`)
      const captured = Effect.gen(function* () {
        const findings = yield* Effect.timeoutOrElse(Deferred.await(request.findings), {
          duration: captureMsMax,
          orElse: () => Effect.fail(onTimeout())
        })
        if (request.collect === undefined) return yield* Effect.fail(notRequested)
        return { ...(yield* Effect.mapError(request.collect, refused)), findings }
      })
      return { captured }
    })

  return { admit, calls }
})

export class BackupParticipant extends Context.Service<BackupParticipant, Effect.Success<typeof make>>()(
  "@effectmq/admin/BackupParticipant"
) {}

export const layer: Layer.Layer<BackupParticipant, never, ShardEngines | Metadata> = Layer.effect(BackupParticipant, make)
