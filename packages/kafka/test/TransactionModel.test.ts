/**
 * The decider under random commands, which arrive late, twice or never, against a model that knows what each client meant.
 */
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import { type Command, decide } from "../src/transactions/core/decide.js"
import { isPrepared, type Producer, type Transaction } from "../src/transactions/core/Transaction.js"
import { decodeTransaction, encodeTransaction } from "../src/transactions/core/TransactionRecords.js"

/** A transaction as its client sees it. */
interface Intent {
  readonly instance: number
  readonly producer: Producer
  /** Partitions that were acknowledged, and the serial that they were given. */
  readonly partitions: Set<number>
  serial?: number
  isCommit?: boolean
}

interface Sent {
  readonly command: Command
  readonly intent?: Intent
}

const timeoutMs = 1000

const simulate = (seed: number, protocol: 1 | 2, seen: Set<string>) => {
  const random = new SeededRandom(seed)
  let nextId = 100
  let nowMs = 1
  let state: Transaction | undefined
  /** The model: the newest instance, its transaction, and what became of each serial. */
  let instance = 0
  let intent: Intent | undefined
  const outcomes = new Map<number, boolean>()
  const intentsBySerial = new Map<number, Intent>()
  let network: Array<Sent> = []

  const run = (command: Command) => {
    let decision = decide(state, command, { nowMs })
    if (decision === "needsProducerId") decision = decide(state, command, { nowMs, spareProducerId: nextId++ })
    if (decision === "needsProducerId") throw new Error("a second id is asked for")
    const { next, refusal } = decision
    seen.add(`${command.kind} ${refusal ?? next?.phase ?? "again"}`)
    if (next === undefined) return refusal
    if (state !== undefined && next.producer.producerId !== state.producer.producerId) seen.add("new id")
    else expect(next.producer.producerEpoch).toBeGreaterThanOrEqual(state?.producer.producerEpoch ?? 0)
    expect(next.marker?.producerEpoch ?? next.producer.producerEpoch + 1).toBeLessThanOrEqual(0x7fff)
    if (state !== undefined && isPrepared(state)) expect(command.kind).toBe("complete")
    if (state?.phase === "Ongoing" && next.phase !== "Ongoing") {
      expect(isPrepared(next) && !outcomes.has(next.serial)).toBe(true)
      const isCommit = next.phase === "PrepareCommit"
      outcomes.set(next.serial, isCommit)
      const meant = intentsBySerial.get(next.serial) as Intent
      if (isCommit) expect(meant.isCommit).toBe(true)
      for (const partition of meant.partitions) expect(next.participants.has(`${partition}/t`)).toBe(true)
      if (command.kind !== "end" || protocol === 2) expect(next.producer).not.toEqual(meant.producer)
    }
    // A restart.
    state = decodeTransaction(encodeTransaction(next))
    expect(state).toEqual(next)
    return refusal
  }

  const begin = () => {
    intent = { instance, producer: (state as Transaction).producer, partitions: new Set() }
  }

  const deliver = ({ command, intent: meant }: Sent) => {
    const refusal = run(command)
    const now = state as Transaction
    if (command.kind === "init" && refusal === undefined) {
      // One that is repeated gets the same answer.
      if (JSON.stringify(now.producer) === JSON.stringify(intent?.producer)) return
      instance++
      return begin()
    }
    if (meant === undefined || refusal !== undefined) return
    expect(meant.instance, "an instance that was replaced is served").toBe(instance)
    if (command.kind === "add") {
      expect(meant.serial ?? now.serial, "one transaction has become two").toBe(now.serial)
      expect(intentsBySerial.get(now.serial) ?? meant, "two transactions have become one").toBe(meant)
      meant.serial = now.serial
      intentsBySerial.set(now.serial, meant)
      for (const one of command.participants) if ("partition" in one) meant.partitions.add(one.partition)
    } else if (command.kind === "verify") expect([now.phase, now.serial]).toEqual(["Ongoing", meant.serial])
    else if (command.kind === "end") {
      expect(outcomes.get(meant.serial ?? -1) ?? false).toBe(command.isCommit)
      if (meant === intent && random.chance(0.8)) begin()
    }
  }

  deliver({ command: { kind: "init", timeoutMs, producer: undefined } })
  const first = state as Transaction | undefined
  if (first !== undefined && seed % 2 === 0) {
    state = { ...first, producer: { ...first.producer, producerEpoch: 0x7ffe - random.int(0, 3) } }
    begin()
  }

  for (let step = 0; step < 300; step++) {
    const meant = intent as Intent
    const { producer } = meant
    const participants = [{ topic: "t", partition: random.int(0, 3) }]
    const kind = random.weighted([
      [5, "add"],
      [2, "verify"],
      [4, "end"],
      [0.7, "init"],
      [1, "timeOut"],
      [4, "complete"],
      [12, "deliver"]
    ] as const)
    nowMs += random.int(0, 150)
    if (kind === "complete" || kind === "timeOut") run({ kind })
    else if (kind === "init") network.push({ command: { kind, timeoutMs, producer: random.chance(0.5) ? producer : undefined } })
    else if (kind === "deliver") {
      if (network.length === 0) continue
      const sent = random.chance(0.6) ? (network.at(-1) as Sent) : random.pick(network)
      if (random.chance(0.7)) network = network.filter((one) => one !== sent)
      // Protocol 1 cannot tell a request of the producer's last transaction from one of this: the coordinator goes by connections there.
      const isStale = sent.intent !== intent || (sent.intent?.isCommit !== undefined && sent.command.kind !== "end")
      if (protocol === 2 || sent.intent?.instance !== instance || !isStale) deliver(sent)
    } else if (kind === "end") {
      if (meant.serial === undefined && protocol === 1) continue
      meant.isCommit ??= meant.serial !== undefined && random.chance(0.6)
      network.push({ command: { kind, producer, isCommit: meant.isCommit, protocol }, intent: meant })
    } else if (meant.isCommit === undefined) network.push({ command: { kind, producer, participants }, intent: meant })
  }

  // Whatever was left open ends by itself.
  nowMs += timeoutMs + 1
  run({ kind: "timeOut" })
  run({ kind: "complete" })
  expect([...intentsBySerial.keys()].filter((serial) => !outcomes.has(serial))).toEqual([])
  expect((state as Transaction | undefined)?.participants.size).toBe(0)
}

it.each([1, 2] as const)(
  "protocol %i: each transaction has one outcome, which its client meant or an abort that fences it",
  (protocol) => {
    const seen = new Set<string>()
    for (let seed = 1; seed <= 30; seed++) {
      try {
        simulate(seed, protocol, seen)
      } catch (cause) {
        throw new Error(`seed ${seed}: ${cause}`, { cause })
      }
    }
    const reached = [
      "new id",
      "end PrepareCommit",
      "end PrepareAbort",
      "end again",
      "end producerFenced",
      "end concurrentTransactions"
    ]
    const refused = ["add producerFenced", "verify transactionAbortable", "init concurrentTransactions", "init producerFenced"]
    expect([...seen]).toEqual(expect.arrayContaining([...reached, ...refused, "timeOut PrepareAbort"]))
  }
)
