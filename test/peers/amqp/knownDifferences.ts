/**
 * Where EffectMQ differs from RabbitMQ 4.2 on purpose. `documented` is a phrase of the row in docs/protocols/amqp.md that gives the reason.
 */
import type { Operation } from "./operations.js"

export interface Difference {
  /** As in `3 basic.deliver.0.redelivered`. */
  readonly path: string
  readonly rabbit: unknown
  readonly ours: unknown
}

interface KnownDifference {
  readonly documented: string
  /** The brokers hold different messages from then on, so the comparison ends. */
  readonly diverges?: boolean
  /** `operations`: all up to and with the step that differs. Absent where the sequences avoid the case. */
  readonly applies?: (difference: Difference, operations: ReadonlyArray<Operation>) => boolean
}

const declares = (operations: ReadonlyArray<Operation>, ...words: ReadonlyArray<string>): boolean =>
  operations.some(({ fields, name }) => name === "queue.declare" && words.every((word) => JSON.stringify(fields).includes(word)))

export const knownDifferences: ReadonlyArray<KnownDifference> = [
  {
    documented: "every return of a message counts",
    applies: ({ path }, operations) =>
      path.endsWith(".x-acquired-count") || (path.endsWith(".x-delivery-count") && !declares(operations, "x-delivery-limit"))
  },
  {
    documented: "counts whoever still holds a message",
    applies: ({ path }, operations) => path.endsWith(".consumerCount") && declares(operations, "quorum")
  },
  {
    documented: "takes messages beyond the limit",
    diverges: true,
    applies: ({ ours, rabbit }, operations) =>
      declares(operations, "quorum", "reject-publish", "x-max-length") &&
      ((rabbit === "basic.ack" && ours === "basic.nack") || (rabbit === "tx.commit-ok" && ours === "channel.close"))
  },
  { documented: "counts more than the bodies" },
  { documented: "are under the prefetch too" },
  { documented: "counts what `basic.get` holds" },
  { documented: "may stay in the count" },
  { documented: "gets them in the order of publishing" },
  { documented: "skips messages until that offset" },
  { documented: "adds delivery mode 1" }
]
