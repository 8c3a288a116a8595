/**
 * Checks that the installed command gives a broker the flags for this machine, and that it can be killed and started again at once.
 */
import { readFileSync } from "node:fs"
import { expect } from "vitest"
import { heapFlag } from "../../services/cli/src/launcher/heapFlag.js"
import { freePort } from "../support/BrokerProcess.js"
import type { Project } from "./Project.js"

export const checkLauncher = async (project: Project): Promise<void> => {
  const port = await freePort()
  const first = project.start(port)
  try {
    await first.says(/ serves /)
    const commandLine = readFileSync(`/proc/${Number(project.read("data/lock.owner"))}/cmdline`, "utf8")
    expect(commandLine).toContain(heapFlag(process.env["NODE_OPTIONS"] ?? ""))
  } finally {
    first.kill("SIGKILL")
  }
  const second = project.start(port)
  try {
    await second.says(/ serves /)
    expect(await project.delivers(port)).toBe("hello")
  } finally {
    second.kill()
  }
  expect([await first.exited, await second.exited]).toEqual([-1, 0])
}
