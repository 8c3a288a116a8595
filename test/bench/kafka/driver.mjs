/**
 * The JVM of Driver.java, on the generator's core.
 */
import { join } from "node:path"
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { installed } from "../../peers/installs.mjs"
import { start, stop } from "../processes.mjs"

const generatorCore = 1
const commandMsMax = 120_000

export const classPath = () => join(installed("kafka"), "jars", "*")

export const startDriver = () => {
  const source = fileURLToPath(new URL("Driver.java", import.meta.url))
  const child = start(generatorCore, "java", ["-Xms512m", "-Xmx512m", "-XX:+UseSerialGC", "-cp", classPath(), source])
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  /** Resolves with the lines that the command printed. */
  const run = async (...words) => {
    const timer = setTimeout(() => child.kill("SIGKILL"), commandMsMax)
    child.stdin.write(`${words.join("\t")}\n`)
    const output = []
    for (;;) {
      const { done, value } = await lines.next()
      if (done || value === "failed" || value === "done") {
        clearTimeout(timer)
        if (value === "done") return output
        throw new Error(`${words.join(" ")} failed or took too long:\n${output.join("\n")}\n${child.errors}`)
      }
      if (value !== "") output.push(value)
    }
  }
  return { run, stop: () => stop(child) }
}
