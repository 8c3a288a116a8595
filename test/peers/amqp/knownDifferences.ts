/**
 * Where EffectMQ differs from RabbitMQ 4.2 on purpose. `documented` is a phrase of the row in docs/reference/protocols/amqp.md that describes it.
 *
 * Most differences have one of three reasons. A single node decides for a queue, so its limits and counts are exact. All queue types behave
 * alike where RabbitMQ's do not. Queues deliver after all changes of an event-loop turn, so a commit or a burst takes effect as a whole.
 * A prefetch is a limit for consumers, so it never counts the messages of `basic.get`.
 */
import type { Fields, Operation } from "./operations.js"

export interface Difference {
  /** As in `3 basic.deliver.0.redelivered`. */
  readonly path: string
  readonly rabbit: unknown
  readonly ours: unknown
  /** The two objects that have these values. */
  readonly within: ReadonlyArray<Fields>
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
    documented: "has no `x-acquired-count`",
    applies: ({ path }) => path.endsWith(".x-acquired-count")
  },
  {
    documented: "includes every client that still holds a message",
    applies: ({ path }, operations) => path.endsWith(".consumerCount") && declares(operations, "quorum")
  },
  {
    documented: "takes messages beyond the limit",
    diverges: true,
    applies: ({ ours, rabbit }, operations) =>
      declares(operations, "quorum", "reject-publish", "x-max-length") &&
      ((rabbit === "basic.ack" && ours === "basic.nack") || (rabbit === "tx.commit-ok" && ours === "channel.close"))
  },
  {
    documented: "in the order in which they were requeued",
    diverges: true,
    applies: ({ path, within }, operations) =>
      declares(operations, "quorum") && path.endsWith(".body") && within.every(({ redelivered }) => redelivered === true)
  },
  {
    documented: "drops it before a waiting consumer gets it",
    diverges: true,
    applies: ({ ours, path, within }, operations) =>
      declares(operations, "classic", "x-max-length") &&
      path.includes("basic.deliver") &&
      JSON.stringify(typeof ours === "object" ? ours : within[1]).includes('"redelivered":true')
  },
  {
    documented: "delivers its publishes before its acknowledgements count",
    diverges: true,
    applies: ({ path }, operations) => {
      const own = operations.filter(({ channel }) => channel === 2)
      const committed = own.slice(
        own
          .slice(0, -1)
          .map(({ name }) => name.startsWith("tx."))
          .lastIndexOf(true) + 1
      )
      const hasBoth = committed.some(({ body }) => body !== undefined) && committed.some(({ delivery }) => delivery !== undefined)
      return operations.at(-1)?.name === "tx.commit" && path.includes("basic.deliver") && hasBoth
    }
  },
  { documented: "counts more than the bodies" },
  { documented: "are subject to the prefetch" },
  { documented: "counts the unacknowledged messages from `basic.get`" },
  {
    documented: "may stay in the count",
    applies: ({ ours, path, rabbit }, operations) =>
      declares(operations, "quorum") &&
      path.endsWith(".messageCount") &&
      Number(rabbit) > Number(ours) &&
      operations.some(({ properties }) => properties?.["expiration"] === "0")
  },
  { documented: "removes the channel-wide prefetch" },
  {
    documented: "become dead letters in another order",
    applies: ({ path }, operations) =>
      path.includes(".dead.") &&
      declares(operations, "x-max-priority") &&
      operations.some(({ fields, name }) => name === "basic.nack" && fields["multiple"] === true && fields["requeue"] === false)
  },
  { documented: "gets them in the order of publishing" },
  { documented: "skips messages until that offset" },
  { documented: "adds delivery mode 1" }
]
