import { expect, it } from "vitest"
import { noteUnroutable, routesPerTenantMax, unroutableIn } from "../src/publishing/unroutable.js"

it("keeps the latest routes of each tenant, and no reply address", () => {
  const server = { counters: {} }
  const note = (tenant: string, key: string) => noteUnroutable(server, { tenant, clientId: "c", user: undefined }, "", key)
  note("quiet", "amq.rabbitmq.reply-to.secret")
  for (let index = 0; index < 500; index++) for (const key of [`once-${index}`, "often"]) note("loud", key)
  expect(unroutableIn(server, "loud")).toHaveLength(routesPerTenantMax)
  expect(unroutableIn(server, "loud").slice(0, 2)).toMatchObject([
    { routingKey: "often", count: 500 },
    { routingKey: "once-499" }
  ])
  expect(unroutableIn(server, "quiet")).toMatchObject([{ routingKey: "amq.rabbitmq.reply-to" }])
})
