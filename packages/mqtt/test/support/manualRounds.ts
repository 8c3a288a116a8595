/** Shards and a clock for a writer of sessions, whose rounds the test completes. */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { AppendCallback, Shard } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import type { Session } from "../../src/sessions/core/Session.js"
import { MqttWorld } from "./MqttWorld.js"

export const full = new StorageError({ reason: "full", message: "no space is left" })

export const manualRounds = async (appendBytesMax: number) => {
  const world = await MqttWorld.make()
  world.connect("device", { clean: false, properties: { sessionExpiryInterval: 100 } })
  const header = (world.tenant.registry.get("device") as Session).header()
  const appends: Array<{ readonly batch: Buffer; readonly done: AppendCallback }> = []
  const append = (batch: Uint8Array, done: AppendCallback) => appends.push({ batch: Buffer.from(batch), done })
  const time = new ManualTime() satisfies Time
  /** Ends the rest after a refusal, and lets the next round begin. */
  const begin = () => {
    time.advance(1000)
    time.endTick()
  }
  /** A session for which something waits. */
  const session = (clientId: string, more: Partial<Session> = {}) => {
    const gates = { takeGates: () => ["gate"], openGates() {}, putBackGates() {}, storageFailed() {} }
    return { clientId, header: () => header, ...gates, ...more } as unknown as Session
  }
  const shard = { append, appendBytesMax: () => appendBytesMax, committedOffset: () => 0 } as unknown as Shard
  return { appends, begin, session, shard, time, world }
}
