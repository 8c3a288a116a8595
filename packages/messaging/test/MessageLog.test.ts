/**
 * Reads of the MQTT log that fail.
 */
import { StorageError, type StorageErrorReason } from "@effectmq/storage/StorageError"
import { ManualShard } from "@effectmq/testing/ManualShard"
import { ManualTime } from "@effectmq/testing/ManualTime"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { expect, it } from "vitest"
import { MessageLog } from "../src/log/MessageLog.js"

it("a reader that cannot wait is told when this node has lost the log, and other failures are tried again", () => {
  const time = new ManualTime()
  const reasons: Array<StorageErrorReason> = ["io", "not-owner"]
  const read = () => Effect.suspend(() => Effect.fail(new StorageError({ reason: reasons.shift() ?? "io", message: "a fault" })))
  const run = (effect: Effect.Effect<void>) => Effect.runSync(Effect.provide(effect, Logger.remove(Logger.defaultLogger)))
  const log = new MessageLog([Object.assign(new ManualShard(), { read })], time, run, () => {})
  const lost: Array<StorageErrorReason> = []
  const onLost = ({ reason }: StorageError) => void lost.push(reason)
  log.read(0, 0, 1000, Boolean, () => expect.fail("nothing can be read"), true, onLost)
  expect(lost).toEqual([])
  time.advance(60_000)
  expect(lost).toEqual(["not-owner"])
})
