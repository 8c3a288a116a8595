/**
 * Runs jq calls. Compiling a program costs far more than running it, so the waiting calls of a tenant's program share one run. Tenants take
 * turns on the thread, and so do the programs of a tenant.
 *
 * Invariant: a call has the result that it would have alone. A call that fails in a batch, or whose batch exceeds a limit, is run again alone.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { FairQueue } from "@effectmq/runtime/scheduler/FairQueue"
import type { JqResult } from "../core/Frame.js"
import type { JqCall } from "../core/functions/jq.js"
import { Outage } from "../Connector.js"
import { askJqThread } from "./askJqThread.js"

interface WaitingCall extends JqCall, PromiseWithResolvers<JqResult> {
  readonly isAbandoned: (() => boolean) | undefined
  runsAlone: boolean
}

const batchCallsMax = 256
const batchInputLengthMax = 256 * 1024
/** Batches are sized to take about this long, so that other tenants get their turns. */
const batchMs = 25

/** The functions that would see, or end, the other calls of a batch. A match that is no function only costs time. */
const usesWholeRun = /(?<![.\w$])(inputs?|input_line_number|halt|halt_error)\b/

const turns = new FairQueue({ runningMax: 1 })

/** The calls of one tenant's program. */
class ProgramCalls {
  private readonly waiting = new Fifo<WaitingCall>()
  private isRunning = false
  /** It stays 1 until the program has succeeded alone, which shows that it compiles. */
  private countMax = 1
  private readonly canBatch: boolean

  constructor(
    private readonly tenant: string,
    private readonly program: string
  ) {
    this.canBatch = !usesWholeRun.test(program)
  }

  add(call: WaitingCall): void {
    this.waiting.push(call)
    if (!this.isRunning) void this.runAll()
  }

  private async runAll(): Promise<void> {
    this.isRunning = true
    while (this.waiting.length > 0) {
      const turn = Promise.withResolvers<boolean>()
      const leave = turns.enter({ tenant: this.tenant }, turn.resolve)
      await turn.promise
      const calls = this.takeBatch()
      try {
        if (calls.length > 0) await this.run(calls)
      } catch (error) {
        for (const { reject } of calls) reject(error)
      }
      leave()
    }
    this.isRunning = false
  }

  private takeBatch(): Array<WaitingCall> {
    const calls: Array<WaitingCall> = []
    let inputLength = 0
    for (let call = this.waiting.peek(); call !== undefined && calls.length < this.countMax; call = this.waiting.peek()) {
      if (calls.length > 0 && (calls[0].runsAlone || inputLength + call.input.length > batchInputLengthMax)) break
      this.waiting.shift()
      if (call.isAbandoned?.() === true) {
        call.reject(new Outage("the rule has stopped"))
        continue
      }
      calls.push(call)
      inputLength += call.input.length
    }
    return calls
  }

  private async run(calls: ReadonlyArray<WaitingCall>): Promise<void> {
    const timeoutMs = Math.min(...calls.map((call) => call.timeoutMs))
    const { elapsedMs, results } = await askJqThread(
      { program: this.program, inputs: calls.map(({ input }) => input) },
      timeoutMs
    )
    if (results.length === 0) this.countMax = 1
    else if (this.canBatch && results.some((result) => result !== undefined && "lines" in result))
      this.resize(calls.length, Math.min(batchMs, timeoutMs / 4) / elapsedMs)
    const left: Array<WaitingCall> = []
    for (const [index, call] of calls.entries()) {
      const result = results[index]
      if (result === undefined) left.push(call)
      else call.resolve(result)
    }
    for (const call of left.reverse()) {
      call.runsAlone = true
      this.waiting.unshift(call)
    }
  }

  /** `room` is how many times the last batch would have fitted into the time for one. Compiling takes much of a small batch's time. */
  private resize(count: number, room: number): void {
    const fitting = Math.floor(count * room)
    this.countMax = Math.min(batchCallsMax, Math.max(1, fitting, room >= 1 ? this.countMax : 0))
  }
}

/** An entry that is dropped still finishes its calls. */
const callsByProgram = new Cache<string, ProgramCalls>({ bytesMax: 4 * 1024 * 1024, entriesMax: 1024 })

/** Rejects with an `Outage` if the thread cannot be started, or if the call is abandoned before its turn. */
export const runJq = (tenant: string, call: JqCall, isAbandoned?: () => boolean): Promise<JqResult> => {
  const { input, program, timeoutMs } = call
  const key = `${tenant}\0${program}`
  let calls = callsByProgram.get(key)
  if (calls === undefined) {
    calls = new ProgramCalls(tenant, program)
    callsByProgram.set(key, calls, 2 * key.length)
  }
  const { promise, reject, resolve } = Promise.withResolvers<JqResult>()
  calls.add({ input, program, timeoutMs, promise, reject, resolve, isAbandoned, runsAlone: false })
  return promise
}
