/**
 * The files behind `effectmq/broker`, inside a program's own bundle.
 */
import { execFile } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { build } from "esbuild"
import { expect, it, onTestFinished } from "vitest"

const contents = `import { startBroker } from "./broker.js"
const run = async (name) => {
  const broker = await startBroker({ listen: { [name]: 0 } })
  await broker.publish("lamp", "on")
  await broker.stop()
  console.log(Object.keys(broker.ports).join())
}
run("mqtt.tcp").then(() => run("kafka.tcp"))`

it("both scripts start after esbuild's default build for Node", { timeout: 120_000 }, async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-bundled-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const stdin = { contents, resolveDir: fileURLToPath(new URL("../dist/bundle", import.meta.url)) }
  const outfile = join(folder, "program.cjs")
  await build({ stdin, bundle: true, platform: "node", outfile, logLevel: "silent" })
  expect(await promisify(execFile)(execPath, [outfile])).toEqual({ stdout: "mqtt.tcp\nkafka.tcp\n", stderr: "" })
})
