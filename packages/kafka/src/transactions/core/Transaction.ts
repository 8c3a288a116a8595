/**
 * What the coordinator knows of one transactional id.
 */
import type { Participant } from "@effectmq/schemas/rpc/TransactionRpcs"

export interface Producer {
  readonly producerId: number
  readonly producerEpoch: number
}

/** By Kafka's names. Their places are stored. */
export const phases = ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"] as const
export type Phase = (typeof phases)[number]

export interface Transaction {
  readonly phase: Phase
  /** Who may use the id now. */
  readonly producer: Producer
  /** What the same client was before its epoch rose: it may not have heard of that, and ask again. */
  readonly previous: Producer | undefined
  /** What the markers carry, while the phase is a `Prepare`. */
  readonly marker: Producer | undefined
  /** Rises with each transaction of the id. Participants tell late calls by it. */
  readonly serial: number
  readonly participants: ReadonlyMap<string, Participant>
  readonly timeoutMs: number
  /** Wall clock; -1 before the first transaction. */
  readonly startedMs: number
  readonly updatedMs: number
}

export const participantKey = (participant: Participant): string =>
  "groupId" in participant ? `/${participant.groupId}` : `${participant.partition}/${participant.topic}`

export const isPrepared = ({ phase }: Transaction): boolean => phase === "PrepareCommit" || phase === "PrepareAbort"

/** Participants may hold writes of it whose outcome they do not know. */
export const isLive = (transaction: Transaction | undefined): boolean =>
  transaction !== undefined && (transaction.phase === "Ongoing" || isPrepared(transaction))
