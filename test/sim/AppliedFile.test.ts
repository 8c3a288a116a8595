/**
 * The simulator applies the file of `effectmq apply` before an application starts.
 */
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import type { ApplicationScenario } from "@effectmq/testing/ProcessFault"
import { connectAsync } from "mqtt"
import { expect, it } from "vitest"

const acme = {
  users: { alice: { password: "sesame" } },
  acl: [{ effect: "deny", action: "publish", filter: "private/#" }],
  queues: { work: {} },
  schemas: { reading: { versions: [{ type: "JSON", schema: { type: "object" } }] } },
  connectors: { billing: { type: "webhook", url: "http://127.0.0.1:1/" } },
  rules: {
    hot: {
      sql: 'SELECT payload.degrees AS degrees FROM "readings" WHERE payload.degrees > 30',
      actions: [
        { to: "mqtt", topic: "alerts" },
        { to: "connector", connector: "billing" }
      ]
    }
  }
}

const application: Application = ({ mqttUrl }) => {
  const alerts: Array<string> = []
  const device = async () => {
    const login = { username: "acme:alice", protocolVersion: 5, reconnectPeriod: 0 } as const
    await expect(connectAsync(mqttUrl, { ...login, password: "guess" })).rejects.toThrow("Bad User Name or Password")
    const client = await connectAsync(mqttUrl, { ...login, password: "sesame" })
    await client.on("message", (_, payload) => alerts.push(String(payload))).subscribeAsync("alerts", { qos: 1 })
    await expect(client.publishAsync("private/a", "", { qos: 1 })).rejects.toThrow("Not authorized")
    for (const degrees of [20, 40]) await client.publishAsync("readings", JSON.stringify({ degrees }), { qos: 1 })
  }
  return { workload: { device }, goals: { "the rule has sent one alert": () => expect(alerts).toEqual(['{"degrees":40}']) } }
}

const allRoles = ["meta", "journal", "broker"] as const
const run = (tenant: object, nodes: ApplicationScenario["nodes"]) =>
  simulateCluster(
    Presets.simulated({}, { apply: { tenants: { acme: tenant } } }),
    { seed: 1, nodes, faults: [], processFaults: [] },
    { application }
  )

it("tenants, users, rights and rules are in force, and a seed repeats its run", { timeout: 300_000 }, async () => {
  const nodes = [allRoles, allRoles, allRoles]
  const [first, second] = [await run(acme, nodes), await run(acme, nodes)]
  expect(first.violations).toEqual([])
  expect(second.traceHash).toBe(first.traceHash)
})

it("a file that cannot be applied fails the run with its cause", { timeout: 300_000 }, async () => {
  const { violations } = await run({ rules: { hot: { ...acme.rules.hot, sql: "SELEC" } } }, [allRoles])
  expect(violations).toEqual([expect.stringMatching(/^the cluster cannot be prepared: .*rule hot/)])
  await expect(
    run({ rules: { hot: { ...acme.rules.hot, sql: `SELECT jq('.', payload) FROM "a"` } } }, [allRoles])
  ).rejects.toThrow("calls jq")
})
