/**
 * The rights that one client has needed from the HTTP service. A check never waits: a right without an answer is denied, and `learn` tells
 * the protocol that it can wait for the answer and check again.
 *
 * Invariant: a check that is repeated after a wait does not wait again for a right that it has met before, so its repetitions end.
 */
import type { Requester } from "@effectmq/runtime/scheduler/FairQueue"
import { LeastRecent } from "@effectmq/runtime/caches/LeastRecent"
import type { Verdict } from "../core/LoginRules.js"
import type { HttpRequest } from "../core/RequestTemplate.js"
import { type Asked, type AskedRights, failurePauseMs, type Question } from "./AskedRights.js"
import type { Use } from "./ServiceFormat.js"

interface Needed {
  /** Undefined if the use cannot be sent. */
  readonly questions: ReadonlyArray<Question> | undefined
  failedAtMs: number
}

/** The rights that one run of a check has met. */
interface Check {
  readonly answered: Array<Question>
  readonly missing: Map<Needed, Question>
  /** These have no answer, and have failed too recently to be asked for. */
  readonly paused: Array<Needed>
}

/** The time that a protocol has to repeat a check after its wait. */
const holdMs = 1000

/** Enough for some thousands of topics. */
const bytesMax = () => 8 * 1024 * 1024
const periodMsMin = 60_000
const idlePeriods = 2

/** A client that keeps using new topics loses the answers that have expired. */
class NeededByUse extends LeastRecent<Needed> {
  private periodEndsAtMs = 0

  dropIdle(nowMs: number, cacheMs: number): void {
    if (nowMs < this.periodEndsAtMs) return
    this.periodEndsAtMs = nowMs + Math.max(cacheMs, periodMsMin)
    this.endPeriod(idlePeriods + 1)
  }
}

const useLengthMax = 4096
const askersMax = 4

export class ClientQuestions {
  private readonly neededByUse = new NeededByUse(bytesMax)
  /** Set while `learn` runs. */
  private check: Check | undefined
  private missCount = 0
  private backgroundCount = 0
  private open: Set<Asked> | undefined
  private isWithdrawn = false

  constructor(
    private readonly rights: AskedRights,
    private readonly owner: Question["owner"],
    private readonly requester: Requester,
    private readonly requestsFor: (use: Use) => ReadonlyArray<HttpRequest> | undefined
  ) {}

  /** Returns undefined if the answer is not known. */
  verdictOf(use: Use): Verdict | undefined {
    const needed = this.neededFor(use)
    if (needed?.questions === undefined) return "deny"
    // Outside of `learn`, a read is a subscription or a consumer that is checked again. It must not end because its answer is old.
    const acceptsOld = this.check === undefined && "action" in use && use.action === "subscribe"
    let verdict: Verdict | undefined = "ignore"
    for (const question of needed.questions) {
      verdict = this.rights.verdictOf(question, acceptsOld)
      if (verdict === undefined) this.miss(needed, question)
      else this.check?.answered.push(question)
      if (verdict !== "allow") break
    }
    return verdict
  }

  learn(run: (lacksAnswer: () => boolean) => void): Promise<boolean> | undefined {
    const [outer, countBefore] = [this.check, this.missCount]
    const check: Check = { answered: [], missing: new Map(), paused: [] }
    this.check = check
    try {
      run(() => this.missCount > countBefore)
    } finally {
      this.check = outer
    }
    return check.missing.size === 0 ? undefined : this.complete(check)
  }

  /** The client has left, so its open questions and all later ones count as unanswered. */
  withdraw(): void {
    if (this.isWithdrawn) return
    this.isWithdrawn = true
    for (const asked of this.open ?? []) asked.withdraw()
  }

  /** The service can take longer than an answer or a failure is remembered, so both are held from the end of the wait. */
  private async complete({ answered, missing, paused }: Check): Promise<boolean> {
    const unanswered = await this.askAll(missing)
    const nowMs = this.rights.options.nowMs()
    for (const needed of [...paused, ...unanswered]) needed.failedAtMs = nowMs
    const received = [...missing].flatMap(([needed, question]) => (unanswered.has(needed) ? [] : [question]))
    for (const question of [...answered, ...received]) question.heldUntilMs = nowMs + holdMs
    return unanswered.size === 0
  }

  private neededFor(use: Use): Needed | undefined {
    const key = JSON.stringify(Object.values(use))
    if (key.length > useLengthMax) return undefined
    let needed = this.neededByUse.get(key)
    if (needed === undefined) {
      const questions = this.requestsFor(use)?.map((request) => this.rights.questionOf(request, this.owner))
      needed = { questions, failedAtMs: Number.NEGATIVE_INFINITY }
      if (questions?.length === 0) return needed
      this.neededByUse.dropIdle(this.rights.options.nowMs(), this.rights.options.cacheMs)
      this.neededByUse.set(key, needed, 2 * key.length + (questions?.at(-1)?.sizeBytes ?? 0))
    }
    return needed
  }

  private miss(needed: Needed, question: Question): void {
    this.missCount++
    if (this.rights.options.nowMs() - needed.failedAtMs < failurePauseMs) this.check?.paused.push(needed)
    else if (this.check !== undefined) this.check.missing.set(needed, question)
    else if (question.asking === undefined && this.backgroundCount < askersMax) {
      // The client may try again.
      this.backgroundCount++
      void this.complete({ answered: [], missing: new Map([[needed, question]]), paused: [] }).then(() => this.backgroundCount--)
    }
  }

  /** Returns the rights that have got no answer. After the first failure, the remaining questions fail without a request. */
  private async askAll(missing: ReadonlyMap<Needed, Question>): Promise<ReadonlySet<Needed>> {
    const unanswered = new Set<Needed>()
    const waiting = missing.entries()
    const askInTurn = async () => {
      for (const [needed, question] of waiting) {
        if (unanswered.size > 0 || !(await this.ask(question))) unanswered.add(needed)
      }
    }
    await Promise.all(Array.from({ length: Math.min(askersMax, missing.size) }, askInTurn))
    return unanswered
  }

  private async ask(question: Question): Promise<boolean> {
    if (this.isWithdrawn) return false
    const asked = this.rights.ask(question, this.requester)
    this.open ??= new Set()
    this.open.add(asked)
    const isAnswered = await asked.answered
    this.open.delete(asked)
    if (this.open.size === 0) this.open = undefined
    return isAnswered && !this.isWithdrawn
  }
}
