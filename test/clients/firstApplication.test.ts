/**
 * Follows docs/tutorials/first-application.md with its own programs, and compares their output with the page. Only the ports differ.
 */
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { execPath } from "node:process"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished } from "vitest"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { Tool } from "../support/Tool.js"

const root = fileURLToPath(new URL("../..", import.meta.url))
const page = readFileSync(join(root, "docs", "tutorials", "first-application.md"), "utf8")
const blocksOf = (language: string) =>
  Array.from(page.matchAll(new RegExp(`\`\`\`${language}\n([^]*?)\`\`\``, "g")), ([, code = ""]) => code)

it("the programs of the first tutorial print what it shows", { timeout: 180_000 }, async () => {
  const broker = await BrokerProcess.start({ hasAllProtocols: true })
  onTestFinished(() => broker.remove())
  const folder = mkdtempSync(join(tmpdir(), "effectmq-tutorial-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"))
  for (const code of blocksOf("js")) {
    const program = code
      // In the workspace, this module has its name in the server package.
      .replace("effectmq/testing", "@effectmq/server/Testing")
      .replace("localhost:1883", `127.0.0.1:${broker.port}`)
      .replace("localhost:5672", `127.0.0.1:${broker.amqpPort}`)
      .replace("localhost:9092", `127.0.0.1:${broker.kafkaPort}`)
    writeFileSync(join(folder, code.slice("// ".length, code.indexOf("\n"))), program)
  }
  const start = (file: string) => {
    const tool = new Tool(execPath, [join(folder, file)])
    onTestFinished(() => tool.kill("SIGKILL"))
    return tool
  }
  const prints = (tool: Tool, text = "(missing on the page)") =>
    expect.poll(() => tool.stdout, { timeout: 60_000 }).toContain(text)
  const [alerts, history] = blocksOf("text")

  const creation = /npx effectmq (topic create .*)/.exec(page)?.[1] ?? ""
  expect(await broker.command(...creation.replaceAll("'", "").split(" "))).toMatchObject({ code: 0 })
  const worker = start("worker.mjs")
  await prints(worker, "waiting for readings")
  expect(await start("sensor.mjs").exited).toBe(0)
  await prints(worker, alerts)
  await prints(start("report.mjs"), history)

  const test = start("alerts.test.mjs")
  expect(await test.exited, test.stdout + test.stderr).toBe(0)
})
