/**
 * The records that a start has loaded are garbage once their sessions are rebuilt.
 */
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { expect, it, onTestFinished } from "vitest"
import { MqttWorld } from "./support/MqttWorld.js"

setFlagsFromString("--expose-gc")
const collect: () => void = runInNewContext("gc")

it("a restored tenant does not keep the loaded records of its sessions", async () => {
  const world = await MqttWorld.make()
  world.connect("device", { clean: false, properties: { sessionExpiryInterval: 1000 } }).subscribe("a", { qos: 1 })
  world.settle()
  // A spy would keep the arguments of its calls alive.
  const loaded: Array<WeakRef<object>> = []
  const { set } = LargeMap.prototype
  onTestFinished(() => void Object.assign(LargeMap.prototype, { set }))
  LargeMap.prototype.set = function (key, value) {
    if (key === "device" && Object.hasOwn(value, "subscriptionsByFilter")) loaded.push(new WeakRef(value))
    return set.call(this, key, value)
  }
  const restarted = await world.crash()
  expect(loaded).toHaveLength(1)
  const isCollected = async () => {
    collect()
    return loaded[0].deref() === undefined
  }
  await expect.poll(isCollected, { timeout: 5000 }).toBe(true)
  expect(restarted.connect("device", { clean: false }).connack).toMatchObject({ sessionPresent: true })
})
