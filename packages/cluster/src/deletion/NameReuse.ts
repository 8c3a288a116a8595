/**
 * Delays the creation of a topic until no node can still be serving a deleted topic of that name. Clients address topics by name, so such a node
 * would acknowledge records for the new topic, store them in the old one, and remove them when it learns of the deletion.
 */
import { catchUp } from "@effectmq/metadata/views/catchUp"
import { ClusterControl } from "@effectmq/metadata/ClusterControl"
import { Controller, type ControllerService } from "@effectmq/metadata/Controller"
import { groupsOf, isAlive, isOffline } from "@effectmq/metadata/core/placement/Groups"
import { nameKey } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Wakeup } from "../Wakeup.js"

const namesMax = 100_000
const againMs = 50
const checkMs = 1_000
const idleMs = 3_600_000
const waitMsMax = 20_000

const make = Effect.gen(function* () {
  const [metadata, controller, control] = [yield* Metadata, yield* Controller, yield* ClusterControl]
  /** The version of the metadata at each deletion that a node may not have applied yet, oldest first. */
  const versionsByName = new Map<string, number>()
  /** Any name may have been deleted up to this version without this node's knowledge, as before its start. 0 once all owners have applied it. */
  let unknownUpTo = metadata.image().nodesById.size < 2 ? 0 : metadata.image().version
  const wakeup = new Wakeup()
  const stop = metadata.onChange(({ after, events }) => {
    if (after.nodesById.size < 2) return
    // The difference of two images does not show a topic that was both created and deleted between them. Only the events do.
    for (const event of events ?? []) {
      if (event._tag !== "TopicDeleted") continue
      const name = nameKey(event.tenant, event.name)
      versionsByName.delete(name)
      versionsByName.set(name, after.version)
    }
    // A snapshot comes without events.
    if (events !== undefined && versionsByName.size <= namesMax) return
    versionsByName.clear()
    unknownUpTo = after.version
    wakeup.wake()
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))

  /** The owner of a group that is behind this version. A fenced owner counts until another has taken its group. */
  const laggingOwner = (version: number) =>
    Effect.gen(function* () {
      const image = metadata.image()
      const served = groupsOf(image).filter((group) => group.isOpen && (isAlive(image, group.owner) || !isOffline(image, group)))
      const owners = [...new Set(served.map(({ owner }) => owner))]
      const versions = yield* Effect.forEach(owners, (nodeId) => control.imageVersionOf(nodeId), { concurrency: "unbounded" })
      return owners.find((_, at) => (versions[at] ?? 0) < version)
    })

  const appliedByAll = (version: number): void => {
    for (const [name, deletedAt] of versionsByName) if (deletedAt <= version) versionsByName.delete(name)
    if (unknownUpTo <= version) unknownUpTo = 0
  }

  // Checking at once spares later creations a wait for a node that fails in the meantime.
  // The idle rounds forget the deleted names that are never used again.
  yield* Effect.gen(function* () {
    const version = unknownUpTo > 0 ? unknownUpTo : ([...versionsByName.values()].at(-1) ?? 0)
    if (version > 0 && (yield* laggingOwner(version)) === undefined) appliedByAll(version)
    yield* wakeup.sleep(unknownUpTo > 0 ? checkMs : idleMs)
  }).pipe(Effect.forever, Effect.forkScoped)

  const whenFree = (key: string) =>
    Effect.gen(function* () {
      // The deletion may have been answered by another node.
      yield* Effect.ignore(metadata.image().topicsByName.has(key) ? metadata.sync : catchUp(metadata))
      const version = Math.max(versionsByName.get(key) ?? 0, unknownUpTo)
      if (version === 0) return
      const untilMs = performance.now() + waitMsMax
      for (let nodeId = yield* laggingOwner(version); nodeId !== undefined; nodeId = yield* laggingOwner(version)) {
        if (performance.now() > untilMs || metadata.isStale()) {
          const message = `node ${nodeId} may still serve a deleted topic of that name: try again when it answers or is fenced`
          return yield* new MetadataUnavailable({ reason: "busy", message })
        }
        yield* new Wakeup().sleep(againMs)
      }
      appliedByAll(version)
    })

  const service: ControllerService = {
    ...controller,
    submit: (command) =>
      command._tag === "CreateTopic"
        ? Effect.andThen(whenFree(nameKey(command.tenant, command.name)), controller.submit(command))
        : controller.submit(command)
  }
  return service
})

/** Takes the place of the `Controller` below it. */
export const layer: Layer.Layer<Controller, never, Metadata | Controller | ClusterControl> = Layer.effect(Controller, make)
