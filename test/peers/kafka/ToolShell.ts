/**
 * One JVM that runs Kafka's tools and the programs of `java/`, one after the other.
 */
import { execFile, spawn } from "node:child_process"
import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { delimiter, join } from "node:path"
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { installed } from "../installs.mjs"

const quickStart = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]

/** `programs`: the classes of `java/` that will be run. */
export const startToolShell = async (...programs: ReadonlyArray<string>) => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-tools-"))
  const classPath = [folder, join(installed("kafka"), "jars", "*")].join(delimiter)
  const sources = ["ToolShell", ...programs].map((name) => fileURLToPath(new URL(`java/${name}.java`, import.meta.url)))
  await promisify(execFile)("javac", [
    ...quickStart.map((one) => `-J${one}`),
    "-proc:none",
    "-cp",
    classPath,
    "-d",
    folder,
    ...sources
  ])
  const child = spawn("java", [...quickStart, "-Xmx512m", "-cp", classPath, "ToolShell"], { stdio: ["pipe", "pipe", "inherit"] })
  const exited = once(child, "exit")
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const attempt = async (mainClass: string, ...args: ReadonlyArray<string>) => {
    child.stdin.write(`${[mainClass, ...args].join("\t")}\n`)
    const [status, output = ""] = String((await lines.next()).value).split(" ")
    return { status: Number(status), output: Buffer.from(output, "base64").toString() }
  }
  return {
    folder,
    attempt,
    /** The output of a command that must succeed. */
    run: async (mainClass: string, ...args: ReadonlyArray<string>) => {
      const { output, status } = await attempt(mainClass, ...args)
      if (status !== 0) throw new Error(`${mainClass} ${args.join(" ")} ended with ${status}: ${output}`)
      return output
    },
    stop: async () => {
      child.kill()
      await exited
      rmSync(folder, { recursive: true })
    }
  }
}
