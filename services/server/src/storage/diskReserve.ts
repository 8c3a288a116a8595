/**
 * The reserve of the data directory's disk as the settings say, with its alarms and metrics.
 */
import { freeDeletedTopics } from "@effectmq/cluster/deletion/freeDeletedTopics"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Alarms } from "@effectmq/metrics/Alarms"
import { Meters } from "@effectmq/metrics/Meters"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as DiskReserve from "@effectmq/storage/disk/DiskReserve"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"

/** Provide it below the storage and the metadata. A node that is only a broker stores nothing, and needs none. */
export const diskReserve = (live: Live<Settings>): Layer.Layer<never> =>
  live.current["node.roles"].every((role) => role === "broker")
    ? Layer.empty
    : DiskReserve.layer(
        live.map((now) => ({
          directory: now["data.dir"],
          reserveBytes: now["storage.reserveBytes"],
          reservePercent: now["storage.reservePercent"],
          ballastBytesMax: now["storage.ballastBytes"]
        }))
      ).pipe(Layer.provide(Machine.disk))

const mebibytes = (bytes: number): string => `${Math.floor(bytes / 2 ** 20)} MiB`

export const watchDiskReserve: Layer.Layer<never, never, Alarms | Metadata | Meters | ShardEngines> = Layer.effectDiscard(
  Effect.gen(function* () {
    const reserve = yield* DiskReserve.DiskReserve
    if (reserve === undefined) return
    const [alarms, engines, metadata, meters] = yield* Effect.all([Alarms, ShardEngines, Metadata, Meters])
    const free = () =>
      `${mebibytes(reserve.freeBytes)} of ${mebibytes(reserve.totalBytes)} are free on the disk of the data directory`
    yield* alarms.watch({
      name: "storage-space-low",
      check: (isRaised) => (reserve.isLow(isRaised ? 1.1 : 1) ? free() : undefined)
    })
    yield* alarms.watch({
      name: "storage-reserve-reached",
      check: () =>
        reserve.roomBytes > 0 ? undefined : `${free()}, and publishers may not use the last ${mebibytes(reserve.reserveBytes)}`
    })
    meters.gauge("effectmq_disk_room_bytes", "Bytes that publishers may still write before the disk reaches its reserve", () =>
      Math.min(reserve.roomBytes, reserve.freeBytes, Number.MAX_SAFE_INTEGER)
    )
    meters.gauge(
      "effectmq_disk_ballast_bytes",
      "Size of the file that holds space for deletions on a full disk",
      () => reserve.ballast.sizeBytes
    )
    const stop = metadata.onChange(({ amqp, tenants, topics }) => {
      const mayFreeSpace = topics.removed.size + topics.changed.size + amqp.removed.size + tenants.removed.size > 0
      if (mayFreeSpace) for (const { space } of engines.all) space?.expectRemoval()
    })
    yield* Effect.addFinalizer(() => Effect.sync(stop))
    const spaces = engines.all.flatMap(({ space }) => space ?? [])
    yield* freeDeletedTopics({ metadata, spaces, isLow: () => reserve.isLow() })
  })
)
