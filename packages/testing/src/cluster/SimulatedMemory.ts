/**
 * Gives each simulated node a small memory budget, and checks its accounts. No process is measured, so the seed chooses the stages of relief.
 */
import { Budget, MemoryBudget, memoryStage } from "@effectmq/runtime/memory/MemoryBudget"
import * as Layer from "effect/Layer"
import type { SeededRandom } from "../world/SeededRandom.js"

const tickMs = 100
/** A stage lasts about three seconds. */
const changeChance = 1 / 30
const stages = [memoryStage.normal, ...Object.values(memoryStage)]

interface Judge {
  readonly isWriting: boolean
  count(what: string): void
  violation(text: string): void
}

/** The parts that hold anything, with their bytes. */
const accountsOf = (budget: Budget): ReadonlyArray<readonly [part: string, bytes: number]> =>
  Object.entries(budget.of).flatMap(([part, { bytes }]) => (bytes === 0 ? [] : [[part, bytes] as const]))

export class SimulatedMemory {
  /** Of each node's latest process. */
  private readonly budgetsByNode = new Map<number, Budget>()

  constructor(
    private readonly workingBytes: number,
    private readonly random: SeededRandom,
    private readonly judge: Judge
  ) {}

  /** Its timer ends with the node's process. */
  layerFor(nodeId: number): Layer.Layer<never> {
    return Layer.sync(MemoryBudget, () => {
      const { workingBytes } = this
      const budget = new Budget({ limitBytes: 2 * workingBytes, workingBytes, spareBytes: workingBytes })
      this.budgetsByNode.set(nodeId, budget)
      setInterval(() => this.tick(nodeId, budget), tickMs)
      return budget
    })
  }

  /** What the nodes still count after they have stopped in order. */
  leaks(nodeIds: ReadonlyArray<number>): ReadonlyArray<string> {
    return [...this.budgetsByNode]
      .filter(([nodeId]) => nodeIds.includes(nodeId))
      .flatMap(([nodeId, budget]) => accountsOf(budget).map(([part, bytes]) => `node ${nodeId} counts ${bytes} bytes of ${part}`))
  }

  private tick(nodeId: number, budget: Budget): void {
    const { judge, random, workingBytes } = this
    const accounts = accountsOf(budget)
    if (accounts.length > 0) judge.count("checks of memory in use")
    if (accounts.some(([, bytes]) => bytes < 0) || accounts.reduce((sum, [, bytes]) => sum + bytes, 0) > workingBytes)
      judge.violation(`the accounts of node ${nodeId} are not within ${workingBytes} bytes: ${accounts.join("; ")}`)
    if (random.chance(changeChance)) {
      const stage = judge.isWriting ? random.pick(stages) : memoryStage.normal
      budget.update({ stage, spareBytes: stage === memoryStage.normal ? workingBytes : 0 })
      judge.count(`memory stage ${stage}`)
    }
    const paceBytes = budget.measured.stage >= memoryStage.slowing ? workingBytes / 256 : Number.POSITIVE_INFINITY
    budget.background.renew(paceBytes)
    budget.intake.renew(paceBytes)
    budget.wake()
  }
}
