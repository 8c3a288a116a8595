// The parts and the definitions that are deployed, in the test broker and on a simulated cluster.
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Presets from "effectmq/server/Presets"
import { startTestBroker } from "effectmq/testing"
import type { Application } from "effectmq/testing/Application"
import { checkApplication } from "effectmq/testing/ApplicationCheck"
import mqtt from "mqtt"
import { expect, it, onTestFinished } from "vitest"
import { addDevice, openDatabase, removeDevice, setRights } from "./database.ts"
import { partsFor } from "./parts.ts"

const apply = new URL("cluster.yaml", import.meta.url)
const patiently = { timeout: 30_000 }

const registry = () => {
  const folder = mkdtempSync(join(tmpdir(), "devices-"))
  const database = openDatabase(join(folder, "devices.db"))
  onTestFinished(() => {
    database.close()
    rmSync(folder, { recursive: true })
  })
  const secrets = {
    lamp: addDevice(database, "lamp"),
    backend: addDevice(database, "backend", { publish: ["commands/#"], subscribe: ["readings/#", "alerts/#"] })
  }
  return { database, secrets, parts: partsFor(join(folder, "devices.db")) }
}

const running = async () => {
  const { database, parts, secrets } = registry()
  const broker = await startTestBroker({ parts, apply })
  onTestFinished(() => broker.stop())
  const connect = async (username: keyof typeof secrets, password = secrets[username]) => {
    const client = await mqtt.connectAsync(broker.url, { username, password, protocolVersion: 5, reconnectPeriod: 0 })
    onTestFinished(() => client.endAsync(true))
    return client
  }
  return { broker, connect, database }
}

it("a device needs its secret, and reaches only its own topics", patiently, async () => {
  const { connect } = await running()
  await expect(connect("lamp", "guess")).rejects.toThrow("Bad User Name or Password")
  const lamp = await connect("lamp")
  await lamp.publishAsync("readings/lamp", "21.5", { qos: 1 })
  await lamp.subscribeAsync("commands/lamp/+")
  await expect(lamp.publishAsync("readings/door", "1", { qos: 1 })).rejects.toThrow("Not authorized")
  await expect(lamp.subscribeAsync("commands/#")).rejects.toThrow("Not authorized")
})

it("a device cannot sign in to the dashboard under the name of an administrator", patiently, async () => {
  const { parts, secrets } = registry()
  const broker = await startTestBroker({ parts, apply: { tenants: { default: { users: { lamp: { role: "administrator" } } } } } })
  onTestFinished(() => broker.stop())
  const body = JSON.stringify({ user: "lamp", password: secrets.lamp })
  const headers = { "content-type": "application/json" }
  expect((await fetch(`${broker.adminUrl}/api/v1/sign-in`, { method: "POST", headers, body })).status).toBe(401)
})

it("a reading that is not a number is refused and counted", patiently, async () => {
  const { broker, connect } = await running()
  const lamp = await connect("lamp")
  await expect(lamp.publishAsync("readings/lamp", "warm", { qos: 1 })).rejects.toThrow("Payload format invalid")
  expect(await (await fetch(`${broker.adminUrl}/metrics`)).text()).toContain("\nreadings_refused_total 1\n")
})

it("the rule reports a high reading", patiently, async () => {
  const { broker, connect } = await running()
  const lamp = await connect("lamp")
  for (const degrees of ["5", "40"]) await lamp.publishAsync("readings/lamp", degrees, { qos: 1 })
  expect(String((await broker.waitFor("alerts/heat"))[0]?.payload)).toBe('{"reading":"40"}')
})

it.each([
  ["is removed", removeDevice],
  ["gets a new secret", addDevice],
  ["loses the right to its subscription", (database, name) => setRights(database, name, { publish: [], subscribe: [] })]
] satisfies Array<[string, (...given: Parameters<typeof removeDevice>) => unknown]>)(
  "a device that %s is disconnected",
  patiently,
  async (_, change) => {
    const { connect, database } = await running()
    const [lamp, backend] = [await connect("lamp"), await connect("backend")]
    await lamp.subscribeAsync("commands/lamp/#")
    change(database, "lamp")
    await expect.poll(() => lamp.connected, patiently).toBe(false)
    expect(backend.connected).toBe(true)
  }
)

it("no reading is lost, whichever node or process fails", { timeout: 600_000 }, async () => {
  const { parts, secrets } = registry()
  const application: Application = ({ mqttUrl }) => {
    const received = new Set<string>()
    const connectBackend = () =>
      mqtt.connect(mqttUrl, {
        username: "backend",
        password: secrets.backend,
        clientId: "backend",
        clean: false,
        reconnectOnConnackError: true
      })
    return {
      // The session collects readings from now on, also while the backend is down.
      setup: async () => {
        const client = connectBackend()
        await client.subscribeAsync("readings/#", { qos: 1 })
        await client.endAsync()
      },
      processes: {
        backend: () =>
          void connectBackend()
            .on("message", (_, payload) => received.add(String(payload)))
            .on("error", (error) => console.error(error.message))
      },
      workload: {
        lamp: { entry: new URL("sensor.ts", import.meta.url), env: { MQTT_URL: mqttUrl, DEVICE: "lamp", SECRET: secrets.lamp } }
      },
      goals: { "the backend has all readings": () => received.size === 10 }
    }
  }
  await checkApplication(Presets.simulated(parts, { apply }), application, { runs: 2 })
})
