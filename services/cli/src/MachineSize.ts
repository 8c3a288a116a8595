/**
 * The cores and the memory that this process may use, for `--processes auto`.
 */
import { availableParallelism } from "node:os"
import * as FileSystem from "effect/FileSystem"
import type { MachineSize } from "@effectmq/server/ProcessPart"
import * as Effect from "effect/Effect"
import { availableMemoryBytes } from "./internal/heapFlag.js"

/** `text` is a quota and a period, as in `cpu.max` of a cgroup. A quota of `max` or -1 means no limit. */
export const coresOfQuota = (text: string): number => {
  const [quota = 0, period = 0] = text.trim().split(/\s+/).map(Number)
  return quota > 0 && period > 0 ? Math.max(1, Math.floor(quota / period)) : Number.POSITIVE_INFINITY
}

/** Node 20 reports the cores of the host, whatever the quota of its container is. */
export const machineSize: Effect.Effect<MachineSize, never, FileSystem.FileSystem> = Effect.gen(function* () {
  const files = yield* FileSystem.FileSystem
  const read = (name: string) => Effect.orElseSucceed(files.readFileString(`/sys/fs/cgroup/${name}`), () => "")
  const quotas = [yield* read("cpu.max"), `${yield* read("cpu/cpu.cfs_quota_us")} ${yield* read("cpu/cpu.cfs_period_us")}`]
  return {
    cores: Math.min(availableParallelism(), ...quotas.map(coresOfQuota)),
    memoryBytes: availableMemoryBytes()
  }
})
