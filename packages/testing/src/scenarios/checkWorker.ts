/**
 * The program of a `WorkerPool`'s processes. Its argument is the module of an application, and it answers each scenario with its outcome.
 */
import process from "node:process"
import { simulateCluster } from "../ClusterSimulation.js"
import type { ApplicationScenario } from "../ProcessFault.js"
import type { WorkerAnswer } from "./WorkerPool.js"

const moduleUrl = process.argv[2]
const send = process.send?.bind(process)
// The application must not write to the pool's channel.
delete process.send

const answerTo = async (scenario: ApplicationScenario): Promise<WorkerAnswer> => {
  try {
    const { application, composition } = await import(moduleUrl)
    if (typeof application !== "function" || typeof composition !== "function")
      return { error: `${moduleUrl} must export "application" and "composition"` }
    return { outcome: await simulateCluster(composition, scenario, { application }) }
  } catch (error) {
    return { error: (error as Error | undefined)?.stack ?? String(error) }
  }
}

process.on("message", (scenario: ApplicationScenario) => void answerTo(scenario).then((answer) => send?.(answer)))
process.on("disconnect", () => process.exit())
