/**
 * `--parts` in a clone, with a module in a folder that has no packages. test/install runs several processes and nodes from the tarball.
 */
import { mkdir, writeFile } from "node:fs/promises"
import { dirname, join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { run, startBroker, temporaryDirectory } from "./cliProcess.js"

const folderWith = async (files: Readonly<Record<string, string>>) => {
  const { path, remove } = await temporaryDirectory()
  onTestFinished(remove)
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(path, name)), { recursive: true })
    await writeFile(join(path, name), text)
  }
  return (name: string) => join(path, name)
}

const parts = `import { Context, Metric } from "effect"
import * as Interceptor from "effectmq/messaging/Interceptor"
import * as Mqtt from "effectmq/mqtt/MqttProtocol"
import * as Presets from "effectmq/server/Presets"
import { release } from "old-library"

const seen = Metric.counter("seen_total", { attributes: { release } })
export const protocols = [Mqtt.registration]
export const authenticator = Presets.passwords((_: string, password: string) => password === "sesame")
export const interceptors = [Interceptor.layer({ name: "count", intercept: () => void seen.updateUnsafe(1, Context.empty()) })]
`

it("serves with the module's parts, and the commands know them", { timeout: 120_000 }, async () => {
  const file = await folderWith({
    "parts.ts": parts,
    "node_modules/effect/index.js": 'exports.release = "3"',
    "node_modules/old-library/package.json":
      '{ "type": "module", "exports": "./index.js", "peerDependencies": { "effect": "^3.1.0" } }',
    "node_modules/old-library/index.js": 'export { release } from "effect"'
  })
  const broker = await startBroker(file("data"), [], {
    EFFECTMQ_PARTS: file("parts.ts")
  })
  onTestFinished(() => broker.stop().then(() => {}))
  expect(broker.banner).toContain("clients that your authenticator accepts")
  const publish = (password: string) =>
    run(["pub", "-b", `mqtt://127.0.0.1:${broker.mqttPort}`, "-u", "alice", "-P", password, "-t", "a", "-m", "b", "-q", "1"])
  const outcomes = await Promise.all(["sesame", "wrong"].map(publish))
  expect(outcomes.map(({ code }) => code === 0)).toEqual([true, false])
  expect(await (await fetch(`${broker.adminUrl}/metrics`)).text()).toContain('\nseen_total{release="3"} 1\n')
  expect((await broker.run(["queue", "list"])).stderr).toBe("effectmq: this broker does not serve AMQP\n")
  expect(await broker.run(["user", "add", "bob", "--password-stdin"], { input: "secret" })).toEqual({
    code: 0,
    stdout: "Added user bob.\n",
    stderr: expect.stringMatching(/^effectmq: warning: the broker has an authenticator of its own.*\n$/)
  })
})

it("the configuration file overrides the module's settings", async () => {
  const file = await folderWith({
    "parts.mjs": 'export default { settings: { "node.name": "from-parts", "node.rack": "from-parts" } }',
    "effectmq.yaml": "node.rack: from-file"
  })
  const { stdout } = await run(["config", "show", "--parts", file("parts.mjs"), "--config", file("effectmq.yaml")])
  expect(stdout).toMatch(/node\.name +from-parts/)
  expect(stdout).toMatch(/node\.rack +from-file/)
})

it("a module that cannot be used stops the start, with its cause", async () => {
  const file = await folderWith({
    "throws.ts": '\nthrow new Error("no database")',
    "mixed.mjs": "export const authorizer = {}; export default { settings: {} }"
  })
  const outcomes = await Promise.all([file("throws.ts"), "", file("mixed.mjs")].map((path) => run(["start", "--parts", path])))
  expect(outcomes.map(({ code, stderr }) => `${code} ${stderr}`)).toEqual([
    expect.stringMatching(/^2 .*cannot be loaded: no database \(.*throws\.ts:2\)/),
    expect.stringMatching(/^2 .*is empty/),
    expect.stringMatching(/^2 .*authorizer is exported by name/)
  ])
})
