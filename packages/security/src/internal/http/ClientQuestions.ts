/**
 * The rights that one client has needed from the HTTP service. A check never waits: a right without an answer is denied, and `learn` tells
 * the protocol that it can wait for the answer and check again.
 */
import type { Requester } from "@effectmq/schemas/limits/FairQueue"
import { LeastRecent } from "@effectmq/schemas/limits/LeastRecent"
import type { Verdict } from "../../core/internal/LoginRules.js"
import type { HttpRequest } from "../../core/internal/RequestTemplate.js"
import { type AskedRights, failurePauseMs, type Question } from "./AskedRights.js"
import type { Use } from "./ServiceFormat.js"

interface Needed {
  /** Undefined if the use cannot be sent. */
  readonly questions: ReadonlyArray<Question> | undefined
  failedAtMs: number
}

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
  private missing: Map<Needed, Question> | undefined
  private missCount = 0
  private backgroundCount = 0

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
    const acceptsOld = this.missing === undefined && "action" in use && use.action === "subscribe"
    let verdict: Verdict | undefined = "ignore"
    for (const question of needed.questions) {
      verdict = this.rights.verdictOf(question, acceptsOld)
      if (verdict === undefined) this.miss(needed, question)
      if (verdict !== "allow") break
    }
    return verdict
  }

  learn(check: (lacksAnswer: () => boolean) => void): Promise<boolean> | undefined {
    const [outer, missing, countBefore] = [this.missing, new Map<Needed, Question>(), this.missCount]
    this.missing = missing
    try {
      check(() => this.missCount > countBefore)
    } finally {
      this.missing = outer
    }
    return missing.size === 0 ? undefined : this.askAll(missing)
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
    if (this.rights.options.nowMs() - needed.failedAtMs < failurePauseMs) return
    if (this.missing !== undefined) this.missing.set(needed, question)
    else if (question.asking === undefined && this.backgroundCount < askersMax) {
      // The client may try again.
      this.backgroundCount++
      void this.askAll(new Map([[needed, question]])).then(() => this.backgroundCount--)
    }
  }

  /** After the first failure, the remaining questions fail without a request. */
  private async askAll(missing: ReadonlyMap<Needed, Question>): Promise<boolean> {
    let isAnswered = true
    const waiting = missing.entries()
    const askInTurn = async () => {
      for (const [needed, question] of waiting) {
        if (isAnswered && !(await this.rights.ask(question, this.requester))) isAnswered = false
        if (!isAnswered) needed.failedAtMs = this.rights.options.nowMs()
      }
    }
    await Promise.all(Array.from({ length: Math.min(askersMax, missing.size) }, askInTurn))
    return isAnswered
  }
}
