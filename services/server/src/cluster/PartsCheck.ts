/**
 * Keeps a broker from serving a cluster's clients with the built-in logins or rights while other brokers replace them.
 *
 * Each broker records the parts that it replaces, and one that lacks a recorded part does not start. Closing its listeners would not be
 * enough, because it would still check the clients that are relayed to its shard groups. A running broker only raises an alarm, so that a
 * rolling restart can add parts.
 *
 * Invariant: a node's first start records its parts before its location. So the founders of a cluster learn of each other's parts before
 * they open a shard group together.
 */
import { NodeState } from "@effectmq/admin/NodeState"
import { parentNodeOf } from "@effectmq/admin/ProcessLayout"
import { configuredNow, type ServerSettingsService } from "@effectmq/admin/ServerSettings"
import type { Controller } from "@effectmq/metadata/Controller"
import { recordsOf } from "@effectmq/metadata/core/cluster/admission"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Alarms } from "@effectmq/metrics/Alarms"
import { membersOf } from "@effectmq/schemas/config/ClusterNodes"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { replacedParts } from "@effectmq/schemas/metadata/NodeAdmission"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as FiberHandle from "effect/FiberHandle"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import { StartError } from "../lifecycle/StartError.js"

/** True if one command starts all nodes with the same parts, as `cluster local` does. The records of their last run then say nothing. */
export class StartsWithAllNodes extends Context.Reference("@effectmq/server/cluster/StartsWithAllNodes", {
  defaultValue: () => false
}) {}

/** The parts that decide who may connect, and with which rights. */
const accessParts = ["Authenticator", "Authorizer", "Bans", "Tenancy"]

const againMs = 200

const isChecked = (settings: Settings): boolean =>
  settings["cluster.nodes"].length > 0 && settings["node.roles"].includes("broker")

const hasStartedBefore = (image: Image, nodeId: number): boolean => image.locationsByNode.has(String(nodeId))

/** The node's own setting counts even if the metadata say false, because a stopped cluster cannot change them. */
const allowsMissingParts = (serverSettings: ServerSettingsService): boolean =>
  [serverSettings.live.current, configuredNow(serverSettings).settings].some((settings) => settings["cluster.allowMissingParts"])

const makeCheck = (serverSettings: ServerSettingsService) =>
  Effect.gen(function* () {
    const { live } = serverSettings
    const [metadata, state, startsWithAll] = [yield* Metadata, yield* NodeState, yield* StartsWithAllNodes]
    const ownId = parentNodeOf(live.current) ?? live.current["node.id"]
    const parts = accessParts.filter((part) => state.replacedParts?.includes(part) === true)
    /** Describes the first of these nodes that replaces a part which this node does not. */
    const mismatch = (isAmong = (_nodeId: number) => true): string | undefined => {
      const image = metadata.image()
      for (const [nodeId, record] of recordsOf(image, replacedParts)) {
        const missing = record.parts.filter((part) => !parts.includes(part))
        // A node that has given up the role keeps its record.
        const isBroker = image.nodesById.get(String(nodeId))?.roles.includes("broker") === true
        if (missing.length > 0 && nodeId !== ownId && isBroker && isAmong(nodeId))
          return `node ${nodeId} replaces ${missing.join(", ")}, and this node would check clients by the built-in rules`
      }
      return undefined
    }
    const refusal = (isAmong?: (nodeId: number) => boolean): StartError | undefined => {
      const problem = startsWithAll || allowsMissingParts(serverSettings) ? undefined : mismatch(isAmong)
      if (problem === undefined) return undefined
      const remedy =
        "Start it with the same --parts. To remove parts on purpose, start it with --set cluster.allowMissingParts=true"
      return new StartError({ message: `${problem}. ${remedy}` })
    }
    return { parts, mismatch, refusal }
  })

const record = (nodeId: number, parts: ReadonlyArray<string>) =>
  Definitions.update(defaultTenant, (image) => {
    const name = String(nodeId)
    const known = Definitions.get(image, replacedParts, defaultTenant, name)?.value.parts ?? []
    const step = parts.length > 0 ? Definitions.put(replacedParts, name, { parts }) : Definitions.remove(replacedParts, name)
    return Effect.succeed({ steps: String(known) === String(parts) ? [] : [step], result: undefined })
  }).pipe(
    Effect.tapError(({ message }) => Effect.logDebug(`the parts of this node are not recorded yet: ${message}`)),
    Effect.retry(Schedule.spaced(againMs)),
    Effect.ignore,
    Effect.interruptible
  )

/** Provide it above the replaced parts and below the protocols. */
export const layer = (
  serverSettings: ServerSettingsService
): Layer.Layer<never, StartError, Alarms | Controller | Metadata | NodeState> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { live } = serverSettings
      if (!isChecked(live.current)) return
      const [metadata, alarms] = [yield* Metadata, yield* Alarms]
      const { mismatch, parts, refusal } = yield* makeCheck(serverSettings)
      const refused = refusal()
      if (refused !== undefined) return yield* refused
      // The first process speaks for its node.
      if (parentNodeOf(live.current) !== undefined) return
      yield* alarms.watch({ name: "parts-missing", check: () => mismatch() })
      yield* alarms.watch({
        name: "parts-unchecked",
        check: () =>
          allowsMissingParts(serverSettings)
            ? "cluster.allowMissingParts is on, so a node can start without the logins and rights of the others"
            : undefined
      })
      const nodeId = live.current["node.id"]
      const recording = record(nodeId, parts)
      const runAlone = yield* FiberHandle.makeRuntime<Controller | Metadata>()
      if (parts.length > 0 && !hasStartedBefore(metadata.image(), nodeId)) yield* recording
      else runAlone(recording)
      // The record is deleted when the node is removed, and the node may be added again while it runs.
      const stop = metadata.onChange(({ nodes }) => {
        if (nodes.added.has(String(nodeId))) queueMicrotask(() => runAlone(recording))
      })
      yield* Effect.addFinalizer(() => Effect.sync(stop))
    })
  )

/**
 * Repeats the check for records that the start could not know: all of them until the metadata are current, and on a node's first start
 * those of the founders that have yet to start. `started` is the last step of the start, and is given up if the check fails meanwhile.
 * After that, the node restarts into the refusal.
 */
export const watchingStart = (
  serverSettings: ServerSettingsService,
  started: Layer.Layer<never>
): Layer.Layer<never, StartError, Metadata | NodeState> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const { live } = serverSettings
      if (!isChecked(live.current)) return yield* Effect.asVoid(Layer.build(started))
      const [metadata, state] = [yield* Metadata, yield* NodeState]
      const { refusal } = yield* makeCheck(serverSettings)
      const isFirstStart = !hasStartedBefore(metadata.image(), live.current["node.id"])
      const awaitedIds = new Set(isFirstStart ? membersOf(live.current["cluster.nodes"]).map(({ nodeId }) => nodeId) : [])
      let isCurrent = false
      const refused = yield* Deferred.make<StartError>()
      const look = (): void => {
        if (isCurrent && awaitedIds.size === 0) return
        const found = refusal((nodeId) => !isCurrent || awaitedIds.has(nodeId))
        // A waiting fiber would continue inside this change of the metadata.
        if (found !== undefined) queueMicrotask(() => Deferred.doneUnsafe(refused, Effect.succeed(found)))
        for (const nodeId of awaitedIds) if (hasStartedBefore(metadata.image(), nodeId)) awaitedIds.delete(nodeId)
      }
      const stop = metadata.onChange(look)
      yield* Effect.addFinalizer(() => Effect.sync(stop))
      look()
      const catchUp = Effect.map(Effect.retry(metadata.sync, Schedule.spaced(againMs)), () => (isCurrent = true))
      yield* Effect.forkScoped(catchUp)
      yield* Effect.raceFirst(Layer.build(started), Effect.flatMap(Deferred.await(refused), Effect.fail))
      yield* Effect.gen(function* () {
        const { message } = yield* Deferred.await(refused)
        state.faults.push(() => message)
        while (state.restart === undefined) yield* Effect.sleep(againMs)
        state.restart(message)
      }).pipe(Effect.forkScoped)
    })
  )
