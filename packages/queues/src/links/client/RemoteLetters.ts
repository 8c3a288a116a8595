/**
 * Routes the dead letters of a queue in another shard group through its virtual host, and reports their outcomes to the queue.
 */
import { isSourceId } from "@effectmq/eventsource/deduplication/SourceId"
import type { QueueNotice } from "@effectmq/schemas/rpc/QueueLink"
import type { QueueMessage } from "../../messages/QueueMessage.js"
import type { Progress, Queue, QueueHost } from "../../Queue.js"
import type { LinkSession } from "./LinkSession.js"

export interface LetterRouter {
  readonly host: QueueHost
  queueNamed(name: string): Queue | undefined
}

/** Stands for the topics among the names of queues, none of which is empty. */
const topicsName = ""

export class RemoteLetters {
  /** A dead letter has failed, so those that follow it must fail too. */
  private hasFailedLetter = false

  constructor(private readonly router: LetterRouter) {}

  route(session: LinkSession, notice: Extract<QueueNotice, { readonly is: "letter" }>, message: QueueMessage | undefined): void {
    const { router } = this
    const { barred, follows, isAtMostOnce, letter, routingKeys } = notice
    if (follows === false) this.hasFailedLetter = false
    const reached = notice.reached.flatMap((name) =>
      name === topicsName ? ("topics" as const) : (router.queueNamed(name) ?? [])
    )
    const hasFailed = router.host.isRestoring === true || (follows === true && this.hasFailedLetter)
    const progress: Progress = { reached: new Set(reached), hasFailed }
    const settled = (_: number, isAccepted: boolean): void => {
      if (follows !== undefined && progress.hasFailed && !isAccepted) this.hasFailedLetter = true
      const names = isAccepted ? [] : [...progress.reached].map((one) => (one === "topics" ? topicsName : one.name))
      session.wire.control({ is: "letter-routed", letter, isAccepted, hasFailed: progress.hasFailed, reached: names })
    }
    if (progress.hasFailed || message === undefined) return settled(0, false)
    if (isSourceId(notice.sourceId)) message.sourceId = notice.sourceId
    message.mayBeRepeat = notice.mayBeRepeat === true
    const mayEnter = (name: string) => !barred.includes(name)
    router.host.deadLetter({ message, routingKeys, progress, isAtMostOnce, mayEnter }, { settled }, 0)
  }
}
