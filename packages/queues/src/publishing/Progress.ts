/** Keeps the `Progress` of a message that is tried again until all have it, so that a second try goes only to those that refused. */
import type { Progress, Publisher, Queue } from "../Queue.js"

export const noProgress = (): Progress => ({ reached: new Set(), hasFailed: false })

/** Notes the queue's answer, and passes it on. */
export const watchQueue = (progress: Progress, queue: Queue, publisher: Publisher): Publisher => ({
  settled: (tag, accepted, isByRule) => {
    const { deadLetterExchange, overflow } = queue.settings
    const isDeadLetter = isByRule === true && overflow === "reject-publish-dlx" && deadLetterExchange !== undefined
    if (accepted || isDeadLetter) progress.reached.add(queue)
    else if (isByRule !== true) progress.hasFailed = true
    publisher.settled(tag, accepted || isDeadLetter)
  }
})

/** Notes a failure of the topics, and passes their answer on. */
export const watchTopics = (progress: Progress, publisher: Publisher): Publisher => ({
  settled: (tag, accepted) => {
    if (!accepted) {
      progress.reached.delete("topics")
      progress.hasFailed = true
    }
    publisher.settled(tag, accepted)
  }
})
