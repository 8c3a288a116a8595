/**
 * A rule at work on one node.
 *
 * Invariants
 * - A message is answered only when all its outputs are stored, or it is stored as a dead letter.
 * - An output that a destination cannot take now is sent again by itself: for a few seconds while a publisher waits, else until the rule changes.
 * - The outputs for a record of a stored topic have source ids, so stored topics and queues store each of them once.
 */
import { backoffMs } from "@effectmq/runtime/clock/Backoff"
import type { QueueDelivery } from "@effectmq/messaging/publisher/BrokerPublisher"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import { destinationInWords, type Outgoing, sizeOf } from "../core/Action.js"
import { type Chain, chainHeader, rejectionBy, signChain } from "../core/Chain.js"
import { type CompiledRule, messageOf } from "../core/CompiledRule.js"
import { Frame, type Input } from "../core/Frame.js"
import { evaluateWithJq, type JqCall } from "../core/functions/jq.js"
import { StoredInput } from "../core/Inputs.js"
import type { Fields } from "../core/Values.js"
import { attempt, type Connector, fieldsOf, type Letter, Outage } from "../Connector.js"
import { consumeQueue } from "../delivery/consumeQueue.js"
import type { DeadLetterTopic } from "../jobs/deadLetterTopics.js"
import type { Job } from "../jobs/Job.js"
import { type OutputIds, outputIdsIn } from "./outputIds.js"
import { OutputLine } from "../memory/OutputLine.js"
import { runJq } from "../jq/runJq.js"

/** What is known of a message once the rule has something to do with it. */
export interface Origin {
  readonly letter: Letter
  /** For its dead letter. */
  readonly source: string
  /** Only for a record of a stored topic, which is read again after a crash. */
  readonly outputIds?: OutputIds | undefined
  readonly chain: Chain
  /** It is stored, and nobody can be refused any more. */
  readonly isAccepted: boolean
  /** Its source deletes it once the rule is done, so an output that no queue takes must not count as delivered. */
  readonly isOnlyCopy?: boolean
  /** Its source limits how many messages are under way, so it waits for room. A refusal would make the source repeat the others too. */
  readonly waitsForRoom?: boolean
  /** The node has stopped reading there: nobody waits. */
  isAbandoned(): boolean
}

/** Stands for the outputs of a rule that uses `jq`, which `act` evaluates. */
const afterJq = Symbol("afterJq")

/** The outputs, or why the message cannot be handled. */
export type Evaluated = ReadonlyArray<Fields> | string | typeof afterJq

/** Reports the outcome of one output. A text says why its destination will never take it. */
type Sent = (index: number, objection: Outage | string | undefined) => void

const publisherWaitMsMax = 5000
const outputSetting = "limits.rules.outputBytesMax"
const outputOverheadBytes = 1024
/** What a message that waits for jq counts as. Publishers are slowed once about 500 wait. */
const jqOverheadBytes = 32 * 1024

const inputBytesOf = ({ letter }: Origin): number => (letter.value?.length ?? 0) + outputOverheadBytes

const notEvaluated = "the SQL or a template failed on a message"
const notAccepted = "the destination rejected an output"

export class RunningRule {
  /** The published messages whose outputs are not stored yet, oldest first. Times are those of the monotonic clock. */
  readonly openTakes = new Set<{ readonly sinceMs: number }>()
  private readonly outputs: OutputLine
  /** Includes the messages that are admitted and have not continued yet, so that no later message overtakes them. */
  private waitingCount = 0
  /** Resolves when the latest message that waits for jq has been evaluated. Messages leave jq in their order. */
  private jqTurn: Promise<unknown> | undefined = undefined

  constructor(
    readonly job: Job,
    readonly compiled: CompiledRule
  ) {
    this.outputs = new OutputLine(job.host.budget, () => job.host.currentSettings()[outputSetting])
  }

  /** Why its user may not read this MQTT filter now. */
  refusalOfFilter({ filter, text }: { readonly filter: string; readonly text: string }): string | undefined {
    return this.job.refusalToRead(`"${text}"`, (permissions) => (permissions.quietly ?? permissions).subscribe(filter))
  }

  isCongested(): boolean {
    return this.outputs.isCongested
  }

  /** undefined: there is nothing more to do. */
  evaluate(frame: Frame): Evaluated | undefined {
    const { tally } = this.job
    tally.received++
    if (this.compiled.query.usesJq) return afterJq
    try {
      const outputs = this.compiled.outputsOf(frame)
      if (outputs.length > 0) return outputs
      tally.filtered++
      return undefined
    } catch (error) {
      return messageOf(error)
    }
  }

  /** Rejects with an `Outage` where the message has to be given again. */
  act(frame: Frame, evaluated: Evaluated, origin: Origin): Promise<void> {
    if (evaluated === afterJq) return this.actAfterJq(frame, origin)
    const rendered = typeof evaluated === "string" ? evaluated : this.render(frame, evaluated, origin.chain)
    const cause = "too many outputs wait for their destinations"
    let bytes = inputBytesOf(origin)
    if (typeof rendered === "string")
      return this.withRoom(bytes, origin, cause, () => this.reject(origin, rendered, notEvaluated))
    for (const outgoing of rendered) bytes += sizeOf(outgoing) + outputOverheadBytes
    return this.withRoom(bytes, origin, cause, () => this.sendAll(rendered, origin))
  }

  /** Keeps a message that the rule's user may not read. That user may be able to read a dead-letter topic that the rule names, so the own one is used. */
  keepUnread(origin: Origin, refusal: string): Promise<void> {
    const keep = () => this.reject(origin, refusal, refusal, this.job.ownDeadLetters)
    return this.withRoom(inputBytesOf(origin), origin, "too many dead letters wait for their topic", keep)
  }

  private async withRoom<A>(bytes: number, origin: Origin, cause: string, work: () => Promise<A>): Promise<A> {
    const mustQueue = origin.waitsForRoom === true && this.waitingCount > 0
    if (mustQueue || !this.outputs.tryTake(bytes)) {
      if (origin.waitsForRoom !== true) throw new Outage(`${cause}: see ${outputSetting}`)
      this.waitingCount++
      const isAdmitted = await this.outputs.takeLater(bytes, () => this.job.isStopped || origin.isAbandoned())
      this.waitingCount--
      if (!isAdmitted) throw new Outage("the rule has stopped")
    }
    try {
      return await work()
    } finally {
      this.outputs.release(bytes)
    }
  }

  private async actAfterJq(frame: Frame, origin: Origin): Promise<void> {
    const { compiled, job } = this
    const bytes = (origin.letter.value?.length ?? 0) + jqOverheadBytes
    const run = (call: JqCall) => runJq(job.tenant, call, () => job.isStopped || origin.isAbandoned())
    const evaluated = await this.withRoom(bytes, origin, "too many messages wait for jq", async () => {
      const place = this.jqTurn && { turn: this.jqTurn, heldLengthMax: bytes }
      const done = Promise.withResolvers<void>()
      this.jqTurn = done.promise
      try {
        return await evaluateWithJq(frame, run, (round) => compiled.query.run(round), place)
      } catch (error) {
        await place?.turn
        if (error instanceof Outage) throw error
        return messageOf(error)
      } finally {
        if (this.jqTurn === done.promise) this.jqTurn = undefined
        done.resolve()
      }
    })
    if (evaluated.length === 0) job.tally.filtered++
    else await this.act(frame, evaluated, origin)
  }

  /** For its stored topics, and for its queues. */
  connector(queues: ReadonlyArray<string>, isAbandoned: () => boolean, fieldsOfRecord = fieldsOf): Connector {
    const take = (letter: Letter, fields: Fields, source: string, isOver: () => boolean, idsOf?: () => OutputIds) => {
      const input = new StoredInput(letter.value, letter.headers, fields)
      const frame = this.frameOf(input)
      const evaluated = this.evaluate(frame)
      if (evaluated === undefined) return undefined
      const chain = this.job.chainOf(input.header(chainHeader), letter.value)
      return this.act(frame, evaluated, {
        letter,
        source,
        outputIds: idsOf?.(),
        chain,
        isAccepted: true,
        isOnlyCopy: idsOf === undefined,
        waitsForRoom: true,
        isAbandoned: isOver
      })
    }
    const consume = (queue: string) => {
      const takeDelivery = async (
        { content: { headers, payload }, exchange, routingKey }: QueueDelivery,
        hasReturned: () => boolean
      ) => {
        const fields = { topic: queue, exchange, routing_key: routingKey, timestamp: agreedNowMs() }
        const isOver = () => hasReturned() || isAbandoned()
        await take({ key: Buffer.from(routingKey), value: payload, headers }, fields, `queue ${queue}`, isOver)
      }
      return consumeQueue(this.job, queue, 256, takeDelivery, () => this.isCongested())
    }
    return {
      sink: {
        recordsMax: 1000,
        bytesMax: 1024 * 1024,
        savesEachBatch: true,
        sharesIds: true,
        send: (batch, outcomes) =>
          attempt(async (signal) => {
            const { name, records } = batch
            const idsOf = outputIdsIn(batch, this.job.settings.run)
            let open: Array<Promise<unknown>> = []
            const steps = new Steps("rules.records")
            for (const record of records) {
              const source = `${name}/${record.partition}/${record.offset}`
              const taken = take(record, fieldsOfRecord(record), source, isAbandoned, () => idsOf(record))
              if (taken !== undefined) open.push(taken)
              if (!this.isCongested() && !steps.isTimeOver()) continue
              // A step can be short, so only a congested rule waits for its outputs.
              const stored = Promise.all(open)
              open = [stored]
              if (this.isCongested()) await stored
              else stored.catch(() => {})
              await steps.pause()
              signal.throwIfAborted()
            }
            await Promise.all(open)
            // The rule has counted its outputs itself.
            outcomes.skipped(records)
            return undefined
          })
      },
      feed:
        queues.length === 0
          ? undefined
          : (working) =>
              Effect.andThen(
                Effect.sync(working),
                queues.map(consume).reduce((all, one) => Effect.raceFirst(all, one))
              )
    }
  }

  frameOf(input: Input): Frame {
    return new Frame(input, this.job.environment)
  }

  private async reject(
    { chain, letter, outputIds, source }: Origin,
    reason: string,
    summary: string,
    topic?: DeadLetterTopic
  ): Promise<void> {
    const { job } = this
    const mark = rejectionBy(this.compiled.mark)
    // A dead letter that the rule reads and rejects again must not go round.
    if (chain.includes(mark)) {
      job.tally.failed++
      return job.noteAboutMessage(reason, summary)
    }
    const signed = { name: chainHeader, value: signChain([...chain, mark], job.settings.run, letter.value) }
    await job.reject(
      { ...letter, headers: [...letter.headers.filter(({ name }) => name !== chainHeader), signed] },
      source,
      reason,
      summary,
      outputIds?.("dead-letter"),
      topic
    )
  }

  private render(frame: Frame, outputs: ReadonlyArray<Fields>, chain: Chain): ReadonlyArray<Outgoing> | string {
    try {
      return this.compiled.render(frame, outputs, chain)
    } catch (error) {
      return messageOf(error)
    }
  }

  /** Sends the outputs together. If destinations refuse some of them, the message becomes a dead letter with the reason of the first. */
  private sendAll(outputs: ReadonlyArray<Outgoing>, origin: Origin): Promise<void> {
    return new Promise((resolve, fail) => {
      let openCount = outputs.length
      let refused: { readonly index: number; readonly reason: string } | undefined
      const sent: Sent = (index, objection) => {
        if (objection instanceof Outage) return fail(objection)
        if (objection !== undefined && (refused === undefined || index < refused.index)) refused = { index, reason: objection }
        if (--openCount === 0) resolve(refused && this.reject(origin, refused.reason, notAccepted))
      }
      if (outputs.length === 0) resolve()
      for (let index = 0; index < outputs.length; index++) this.send(outputs[index], index, origin, sent)
    })
  }

  /** `failures` and `waitedMs` are those of the earlier attempts. */
  private send(outgoing: Outgoing, index: number, origin: Origin, sent: Sent, failures = 0, waitedMs = 0): void {
    const { job } = this
    const { destination: given, isFixed, isForConnector } = outgoing
    // `amq.topic` is the way to MQTT's subscribers, for whom it is normal to be absent.
    const isMandatory = origin.isOnlyCopy === true && given.to === "exchange" && given.exchange !== sharedExchange
    const destination = isMandatory ? { ...given, isMandatory } : given
    const sourceId = origin.outputIds?.(this.compiled.outputKeyOf(index))
    const content = sourceId === undefined ? outgoing.content : { sourceId, ...outgoing.content }
    const sender = isForConnector ? { ...job.sender, permissions: undefined } : job.sender
    job.submit(destination, content, sender, (failure) => {
      if (failures > 0) job.tally.problems.delete(outgoing)
      if (failure === undefined) {
        job.tally.sent++
        return sent(index, undefined)
      }
      const reason = `${destinationInWords(destination)}: ${failure.reason}`
      const mayPass = failure.code === "unavailable" || (failure.code === "missing" && isFixed && origin.isAccepted)
      if (!mayPass) return sent(index, reason)
      const isTooLate = !origin.isAccepted && waitedMs >= publisherWaitMsMax
      // A name or a routing key that a template has filled in can quote the message.
      const mayQuote = !isFixed || (destination.to === "exchange" && destination.exchange !== "")
      const outage = mayQuote ? new Outage(`the destination of an output is ${failure.code}`, 0, reason) : new Outage(reason)
      if (isTooLate || job.isStopped || origin.isAbandoned()) return sent(index, outage)
      job.noteProblem(outgoing, outage, performance.now() - waitedMs)
      // Outputs that failed together are sent again in their order, so there is no jitter.
      const ms = backoffMs({ firstMs: 100, maxMs: 2000 }, failures)
      setTimeout(() => this.send(outgoing, index, origin, sent, failures + 1, waitedMs + ms), ms).unref()
    })
  }
}
