/**
 * Runs docs/examples/cluster-workers.ts, the counterpart of Aedes' example of a cluster.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import process from "node:process"
import { connect, connectAsync, type IClientOptions } from "mqtt"
import { expect, onTestFinished } from "vitest"
import { freePort } from "../support/BrokerProcess.js"
import { Tool } from "../support/Tool.js"

const patiently = { timeout: 180_000, interval: 500 }

/** `folder` is a project in which the example has been compiled. */
export const checkClusterWorkers = async (folder: string): Promise<void> => {
  const port = await freePort()
  let code = readFileSync(join(folder, "dist", "cluster-workers.js"), "utf8").replace("1883", String(port))
  for (const usual of code.match(/\b96\d\d\b/g) ?? []) code = code.replace(new RegExp(`\\b${usual}\\b`), String(await freePort()))
  writeFileSync(join(folder, "dist", "free-workers.js"), code)
  const primary = new Tool("env", ["-C", folder, process.execPath, "dist/free-workers.js"])
  // The workers end with their primary, and its output closes with the last of them.
  onTestFinished(async () => {
    primary.kill("SIGKILL")
    await primary.exited
  })
  const output = () => primary.stdout + primary.stderr
  for (const id of [1, 2, 3]) await expect.poll(output, patiently).toMatch(new RegExp(`worker ${id}: \\S+ has subscribed \\$SYS`))
  const startCount = () => output().match(/^EffectMQ \S+ serves /gm)?.length
  await expect.poll(startCount, patiently).toBe(3)

  const clientOf = (clientId: string, options: IClientOptions = {}) =>
    connectAsync(`mqtt://127.0.0.1:${port}`, { clientId, reconnectPeriod: 0, ...options }, false)
  const away = await clientOf("away", { clean: false })
  await away.subscribeAsync("news/#", { qos: 1 })
  await away.endAsync()
  for (const event of ["connected", "subscribed news/#", "disconnected"])
    await expect.poll(output, patiently).toContain(`away has ${event}`)

  const topics: Array<string> = []
  const processIds = () => new Set(Array.from(output().matchAll(/\(process (\d+)\)/g), ([, id]) => Number(id)))
  const publishAnew = async () => {
    const writer = await clientOf(`writer-${topics.length}`)
    await writer.publishAsync(`news/${topics.length}`, "", { qos: 1 })
    topics.push(`news/${topics.length}`)
    await writer.endAsync()
    return processIds().size
  }
  await expect.poll(publishAnew, patiently).toBe(3)

  process.kill([...processIds()][0], "SIGKILL")
  await expect.poll(startCount, patiently).toBe(4)
  const received = new Set<string>()
  const back = connect(`mqtt://127.0.0.1:${port}`, { clientId: "away", clean: false, reconnectOnConnackError: true })
  onTestFinished(() => void back.end(true))
  back.on("error", () => {}).on("message", (topic) => received.add(topic))
  await expect.poll(() => received, patiently).toEqual(new Set(topics))
}
