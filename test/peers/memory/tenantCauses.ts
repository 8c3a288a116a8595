/**
 * The ways in which one tenant fills a node that another tenant uses too.
 */
import { randomBytes } from "node:crypto"
import { expect } from "vitest"
import type { Cause } from "./Cause.js"

/** One tenant retains messages until it is refused, and leaves. The default tenant must still be served, and the alarm must name the first. */
export const retainingTenant: Cause = async (world) => {
  const tenant = `${world.newName()}tenant`
  await world.admin("PUT", `tenants/${tenant}`, {})
  const login = { username: `${tenant}:app` }
  const loud = await world.mqtt(login)
  const body = randomBytes(world.messageBytes)
  let [sentCount, isRefused] = [0, false]
  // `world.flood` ends after a fixed time, in which a slow machine does not fill the tenant's share.
  const retainUntilRefused = async () => {
    while (!isRefused) {
      await loud.publishAsync(`images/${sentCount++}`, body, { qos: 1, retain: true }).catch(() => (isRefused = true))
    }
  }
  await Promise.all(Array.from({ length: 20 }, retainUntilRefused))
  loud.end(true)
  await world.isServed()
  const session = { clientId: tenant, clean: false, properties: { sessionExpiryInterval: 10 } }
  expect((await world.mqtt(session)).connected).toBe(true)
  const alarms = async () => JSON.stringify((await world.admin("GET", "alarms")).active)
  await world.until(async () => (await alarms()).includes(`tenant ${tenant} holds the most`), "an alarm names the tenant")
  return async () => {
    const [cleaner, left] = [await world.mqtt(login), [...new Array(sentCount).keys()]]
    const remove = (number: number) => cleaner.publishAsync(`images/${number}`, "", { qos: 1, retain: true })
    while (left.length > 0) await Promise.all(left.splice(0, 500).map(remove))
    await world.until(async () => !(await alarms()).includes("memory-"), "the alarm ends")
  }
}
