/**
 * The alarms about damaged files and a disk that hangs.
 */
import { basename } from "node:path"
import { NodeState } from "@effectmq/admin/NodeState"
import { type AlarmRule, Alarms } from "@effectmq/metrics/Alarms"
import type { Meters } from "@effectmq/metrics/Meters"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import { damagedFolder, hasDamagedFiles } from "@effectmq/storage/engines/file/recovery/DamagedFiles"
import { damagedRocksFolder } from "@effectmq/storage/engines/rocks/DamagedRocks"
import { Disk } from "@effectmq/storage/disk/Disk"
import { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import type { AfterScrub } from "../cluster/healStores.js"
import { scrubStores } from "../cluster/scrubStores.js"
import { watchHangingDisk } from "./watchHangingDisk.js"
import * as Machine from "../Machine.js"
import { damagedRaftFolder, rocksDirectory, shardsDirectory } from "../storage/Storage.js"

export const layer = (
  live: Live<Settings>,
  afterScrub: AfterScrub = () => Effect.void
): Layer.Layer<never, never, Alarms | Meters | NodeState | ShardEngines> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const [alarms, disk, engines] = yield* Effect.all([Alarms, Disk, ShardEngines])
      const directory = shardsDirectory(live.current)
      const stores = [{ name: "metadata", scrub: (yield* NodeState).metadataScrub }, ...engines.all]
      const passesByStore = new Map(stores.flatMap(({ name, scrub }) => (scrub === undefined ? [] : [[name, scrub] as const])))
      const damagedStores = yield* scrubStores(passesByStore, live, afterScrub)
      const dataDir = live.current["data.dir"]
      yield* watchHangingDisk(dataDir)
      const isPresent = (folder: string) => disk.list(dataDir).includes(basename(folder))
      const folders = [
        { folder: damagedFolder(directory), isThere: () => hasDamagedFiles(disk, directory) },
        ...[damagedRaftFolder(live.current), damagedRocksFolder(rocksDirectory(live.current))].map((folder) => ({
          folder,
          isThere: () => isPresent(folder)
        }))
      ]
      // Files are set aside only during a start.
      let setAside = folders
      const rules: ReadonlyArray<AlarmRule> = [
        {
          name: "storage-damaged",
          check: () => {
            const [first, ...others] = engines.all.flatMap((engine) => engine.damage?.() ?? [])
            if (first === undefined)
              return damagedStores()[0] ?? engines.all.flatMap(({ sharedTier }) => sharedTier?.damage() ?? [])[0]
            const more = others.length > 0 ? `, and ${others.length} more segments are damaged` : ""
            return `records of ${first.id.topic}/${first.id.partition} cannot be read on this node: ${first.message}${more}`
          }
        },
        {
          name: "storage-set-aside",
          check: () => {
            setAside = setAside.filter(({ isThere }) => Result.getOrElse(Result.try(isThere), () => false))
            if (setAside.length === 0) return undefined
            const names = setAside.map(({ folder }) => folder).join(" and ")
            return `this node found damaged files and copies its replicas again; delete ${names} once all groups are online`
          }
        }
      ]
      yield* Effect.forEach(rules, (rule) => alarms.watch(rule), { discard: true })
    })
  ).pipe(Layer.provide(Machine.disk))
