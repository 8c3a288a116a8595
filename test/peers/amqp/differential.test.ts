/**
 * The same operations go to RabbitMQ and to EffectMQ, and all that the client sees is compared. A sequence that differs is run again with more
 * time for the brokers to settle, and shrunk before it is shown.
 */
import { readFileSync } from "node:fs"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { exchangeRules } from "../../conformance/amqp/ExchangeRules.js"
import { queueRules } from "../../conformance/amqp/QueueRules.js"
import { obey, rules } from "../../conformance/amqp/Rules.js"
import { wireRules } from "../../conformance/amqp/WireRules.js"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { isFull } from "../../support/Full.js"
import { type Difference, knownDifferences } from "./knownDifferences.js"
import { mixes, type Operation, operationsOf } from "./operations.js"
import { startRabbit } from "./RabbitPeer.js"
import { Runner } from "./Runner.js"

let rabbit: Awaited<ReturnType<typeof startRabbit>>
let broker: BrokerProcess
beforeAll(async () => {
  ;[rabbit, broker] = await Promise.all([startRabbit(), BrokerProcess.start({ hasAllProtocols: true })])
})
afterAll(() => Promise.all([rabbit?.stop(), broker?.remove()]))

const differences = (
  rabbit: unknown,
  ours: unknown,
  path: string,
  within: Difference["within"] = []
): ReadonlyArray<Difference> => {
  if (typeof rabbit !== "object" || typeof ours !== "object") return rabbit === ours ? [] : [{ path, rabbit, ours, within }]
  const [left, right] = [rabbit, ours] as [Record<string, unknown>, Record<string, unknown>]
  return Object.keys({ ...left, ...right }).flatMap((key) => differences(left[key], right[key], `${path}.${key}`, [left, right]))
}

/** Behind publishes of its own channel a get from a classic queue is in order. What the other methods see then is a race in RabbitMQ. */
const stepsOf = (operations: ReadonlyArray<Operation>, isPipelined: boolean): ReadonlyArray<ReadonlyArray<Operation>> => {
  const steps: Array<Array<Operation>> = []
  const isRouting = operations[0]?.name === "exchange.declare"
  const hasPriorities = JSON.stringify(operations).includes("x-max-priority")
  const inOrder = JSON.stringify(operations).includes("quorum") ? /publish|commit/ : /publish|get|commit/
  for (const operation of operations) {
    const last = steps.at(-1)?.at(-1)
    const follows = isRouting
      ? !operation.name.startsWith("queue.de") && last?.name !== "queue.delete"
      : last?.name === "basic.publish" && inOrder.test(operation.name) && !hasPriorities
    if (isPipelined && follows && last?.channel === operation.channel) steps.at(-1)?.push(operation)
    else steps.push([operation])
  }
  return steps
}

let runs = 0

/** The operations up to the first step that differs; undefined where none does. */
const compare = async (operations: ReadonlyArray<Operation>, isPipelined: boolean, quietMs: number) => {
  const steps = stepsOf(operations, isPipelined)
  const run = { prefix: `run${++runs}-`, quietMs }
  const [theirs, ours] = await Promise.all([rabbit.port, broker.amqpPort].map((port) => Runner.run(port, steps, run)))
  for (const [index, seen] of theirs.entries()) {
    const done = steps.slice(0, index + 1).flat()
    const all = differences(seen, ours[index], "")
    if (knownDifferences.some(({ applies, diverges }) => diverges === true && all.some((one) => applies?.(one, done)))) break
    const found = all.filter((one) => !knownDifferences.some(({ applies }) => applies?.(one, done)))
    if (found.length > 0) return { found, operations: done }
  }
  return undefined
}

const shrunk = async (operations: ReadonlyArray<Operation>, isPipelined: boolean) => {
  let failure = (await compare(operations, isPipelined, 15)) && (await compare(operations, isPipelined, 120))
  if (failure === undefined) return undefined
  const deadline = performance.now() + Number(process.env.EFFECTMQ_TEST_SHRINK_SECONDS ?? 120) * 1000
  for (const size of [8, 3, 1]) {
    for (let end = failure.operations.length - 1; end > 1 && performance.now() < deadline; end -= size) {
      const fewer: ReadonlyArray<Operation> = failure.operations.filter((_, at) => at === 0 || at < end - size || at >= end)
      const still: typeof failure | undefined = await compare(fewer, isPipelined, 40)
      if (still?.found[0]?.path === failure.found[0]?.path) failure = still ?? failure
    }
  }
  return [...failure.found.map(({ within: _, ...shown }) => shown), ...failure.operations]
    .map((line) => JSON.stringify(line))
    .join("\n")
}

describe.each(Object.entries(mixes))("%s", (_, mix) => {
  it.concurrent.each(Array.from({ length: isFull ? 100 : 20 }, (_, index) => index + 1))("seed %i", async (seed) => {
    expect(await shrunk(operationsOf(mix, seed, 50), seed % 2 === 0)).toBeUndefined()
  })
})

it("every known difference is documented", () => {
  const page = readFileSync(new URL("../../../docs/reference/protocols/amqp.md", import.meta.url), "utf8")
  expect(knownDifferences.map(({ documented }) => documented).filter((phrase) => !page.includes(phrase))).toEqual([])
})

describe("RabbitMQ obeys the rules that EffectMQ is held to", () => {
  it.each(Object.entries({ ...rules, ...exchangeRules, ...queueRules, ...wireRules }))(
    "%s",
    (_, rule) => obey(`amqp://guest:guest@127.0.0.1:${rabbit.port}`, rule),
    30_000
  )
})
