/**
 * The function `jq`. Its programs cannot count their steps, so they run in another thread, and a rule cannot wait for them in the middle.
 *
 * So a rule that uses `jq` is evaluated again after each call, with the results of the calls so far.
 */
import { type Builtin, builtin, type Environment, Frame, type JqResult } from "../Frame.js"
import { asInteger, asText, fail, parseJson, toJson, unwrapped } from "../Values.js"

export interface JqCall {
  readonly program: string
  /** JSON text. */
  readonly input: string
  readonly timeoutMs: number
}

export const jqLimits = { timeoutMsMax: 2000, callsMax: 100, programLengthMax: 16_384, outputLengthMax: 4 * 1024 * 1024 } as const

/** Is thrown through the evaluation by a call whose result is not known yet. */
export class JqPending {
  constructor(readonly call: JqCall) {}
}

export const jq: Builtin = builtin(2, 3, ([program, value, timeout = jqLimits.timeoutMsMax], frame) => {
  const result = frame.jqResults?.[frame.jqCallCount++]
  if (result !== undefined) {
    if ("error" in result) return fail(result.error)
    frame.chargeFor(result.lines)
    return parseJson(`[${result.lines.replaceAll("\n", ",")}]`, "the output")
  }
  if (asText(program).length > jqLimits.programLengthMax) fail(`a program has at most ${jqLimits.programLengthMax} characters`)
  const given = unwrapped(value)
  const input = typeof given === "string" || Buffer.isBuffer(given) ? asText(given) : toJson(given ?? null, frame, "shortest")
  const timeoutMs = Math.max(1, Math.min(asInteger(timeout), jqLimits.timeoutMsMax))
  throw new JqPending({ program: asText(program), input, timeoutMs })
})

/** Returns a function that starts the same sequence of values from its beginning. */
const replayed = (next: () => number): (() => () => number) => {
  const values: Array<number> = []
  return () => {
    let at = 0
    return () => (values[at++] ??= next())
  }
}

/** For a message that waits behind others of its rule. It makes its calls early, so that they share a run of jq with theirs. */
export interface JqPlace {
  /** Resolves when the earlier messages have been evaluated. */
  readonly turn: Promise<unknown>
  /** The most output that the message may hold before its turn. A call that exceeds this is made again in its turn. */
  readonly heldLengthMax: number
}

/** Repeats `evaluate` until it has the results of all its calls. Every round sees the same times and random numbers. Rejects with its error. */
export const evaluateWithJq = async <A>(
  { environment, input }: Frame,
  run: (call: JqCall) => Promise<JqResult>,
  evaluate: (frame: Frame) => A,
  place?: JqPlace
): Promise<A> => {
  const [times, randoms] = [replayed(environment.nowMs), replayed(environment.random)]
  const results: Array<JqResult> = []
  let waiting = place
  let heldLength = 0
  for (;;) {
    const repeatable: Environment = { ...environment, nowMs: times(), random: randoms() }
    const frame = new Frame(input, repeatable)
    frame.jqResults = results
    try {
      if (waiting === undefined) return evaluate(frame)
      // The outputs can be large, so they are made again in the message's turn.
      evaluate(frame)
    } catch (error) {
      if (!(error instanceof JqPending)) throw error
      if (results.length >= jqLimits.callsMax) fail(`the rule calls jq more than ${jqLimits.callsMax} times for this message`)
      const result = await run(error.call)
      heldLength += "lines" in result ? result.lines.length : result.error.length
      if (waiting === undefined || heldLength <= waiting.heldLengthMax) {
        results.push(result)
        continue
      }
    }
    await waiting.turn
    waiting = undefined
  }
}
