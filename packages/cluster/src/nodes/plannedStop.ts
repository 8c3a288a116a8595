/**
 * Records in the metadata that this node stops on purpose, so that the other nodes do not report its absence as a fault.
 * The record affects log levels and alarms, and keeps the stop from counting towards a probation. The node is fenced as usual.
 */
import { isAbsencePlanned } from "@effectmq/metadata/core/cluster/admission"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { stoppedNodes } from "@effectmq/schemas/metadata/NodeAdmission"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { Wakeup } from "../Wakeup.js"

/** If the whole cluster stops, no majority may be left to store the record. */
const announceMsMax = 1000
const lookMs = 250

export const announceStop = (nodeId: number) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    if (metadata.image().nodesById.size < 2 || metadata.isStale()) return
    const record = Definitions.put(stoppedNodes, String(nodeId), { atMs: yield* Clock.currentTimeMillis })
    yield* Effect.ignore(Effect.timeoutOption(Definitions.change(defaultTenant, [record]), announceMsMax))
  })

/** Removes the record once the node has caught up, so that a later crash is reported at once. The metadata must be current. */
export const announceReturn = (nodeId: number, hasCaughtUp: (image: Image) => boolean) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    for (;;) {
      const image = metadata.image()
      const record = Definitions.get(image, stoppedNodes, defaultTenant, String(nodeId))
      if (record === undefined) return
      if (hasCaughtUp(image) || !isAbsencePlanned(image, nodeId, yield* Clock.currentTimeMillis))
        yield* Effect.ignore(Definitions.change(defaultTenant, [Definitions.remove(stoppedNodes, record.name, record.revision)]))
      yield* new Wakeup().sleep(lookMs)
    }
  })
