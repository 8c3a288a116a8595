/**
 * An engine under test that can be stopped and started again over the same store.
 */
import type { Shard } from "@effectmq/storage/Shard"
import type { ShardEngine, ShardEngineService } from "@effectmq/storage/ShardEngine"
import type { StorageError } from "@effectmq/storage/StorageError"
import type * as Layer from "effect/Layer"
import { onTestFinished } from "vitest"
import { start } from "./EngineHarness.js"

export interface Restartable {
  service(): ShardEngineService
  open(topic: string): Promise<Shard>
  /** Does nothing to an engine whose data do not survive it. */
  restart(): Promise<void>
  beforeAndAfterRestart(topic: string, check: (shard: Shard) => Promise<void>): Promise<void>
}

/** The engine is stopped when the current test ends. */
export const startRestartable = async (
  layer: Layer.Layer<ShardEngine, StorageError>,
  survives: boolean
): Promise<Restartable> => {
  let running = await start(layer)
  onTestFinished(() => running.close())
  const restart = async () => {
    if (!survives) return
    await running.close()
    running = await start(layer)
  }
  return {
    service: () => running.engine,
    open: (topic) => running.open(topic),
    restart,
    beforeAndAfterRestart: async (topic, check) => {
      await check(await running.open(topic))
      await restart()
      await check(await running.open(topic))
    }
  }
}
