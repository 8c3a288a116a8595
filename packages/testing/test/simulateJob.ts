/**
 * Runs one job of an application in a sandbox, without a cluster.
 */
import * as Effect from "effect/Effect"
import type { EntryFile, Main } from "../src/Application.js"
import { Addresses } from "../src/sockets/Addresses.js"
import { ApplicationProcess } from "../src/application/ApplicationProcess.js"
import { Sandbox } from "../src/application/sandbox/Sandbox.js"
import { SeededRandom } from "../src/world/SeededRandom.js"
import { SimulatedNetwork } from "../src/network/SimulatedNetwork.js"
import { VirtualWorld } from "../src/world/VirtualWorld.js"

/** `meanwhile` runs in the driver. */
export const simulateJob = async (
  main: Main | EntryFile | ((world: VirtualWorld) => unknown),
  seconds = 10,
  meanwhile?: (job: ApplicationProcess) => Promise<void>
) => {
  const world = new VirtualWorld({ seed: 1 })
  const violations: Array<string> = []
  const violation = (text: string) => void violations.push(text)
  const around = {
    world,
    network: new SimulatedNetwork(world),
    violation,
    count: () => {},
    onMoment: () => {},
    mayFaultsCome: () => false
  }
  const job = new ApplicationProcess(
    "job",
    Effect.isEffect(main) || "entry" in main ? (main as Main | EntryFile) : () => main(world),
    true,
    around
  )
  const addresses = new Addresses([], [job], new SeededRandom(1))
  const sandbox = new Sandbox({ world, violation, addresses, afterTask: () => world.isHeld || job.exitIfIdle() })
  await world.run(async () => {
    sandbox.install()
    sandbox.confine(job)
    job.start()
    await Promise.all([world.sleep(seconds * 1000 - 1), meanwhile?.(job)])
  })
  return {
    violations,
    isDone: job.isDone,
    lines: world.trace.map((line) => line.trim()).filter((line) => !/starts|finished/.test(line))
  }
}
