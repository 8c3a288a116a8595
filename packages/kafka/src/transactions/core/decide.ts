/**
 * The decider of one transactional id, for both protocols [KIP-98, KIP-360, KIP-890]. Its one event is the next state, whole.
 *
 * Invariants
 * - An outcome that is prepared never changes, and nothing joins the transaction from then on.
 * - Every abort that the producer did not ask for raises its epoch, so it cannot commit the rest.
 * - With protocol 2 every end raises the epoch, so no request of one transaction is taken for the next.
 */
import type { Participant } from "@effectmq/schemas/rpc/TransactionRpcs"
import { isPrepared, type Producer, participantKey, type Transaction } from "./Transaction.js"

export type Command =
  /** `producer`: given by a client that recovers from an error. */
  | { readonly kind: "init"; readonly timeoutMs: number; readonly producer: Producer | undefined }
  | { readonly kind: "add" | "verify"; readonly producer: Producer; readonly participants: ReadonlyArray<Participant> }
  | { readonly kind: "end"; readonly producer: Producer; readonly isCommit: boolean; readonly protocol: 1 | 2 }
  | { readonly kind: "timeOut" }
  /** Every participant has stored the prepared outcome. */
  | { readonly kind: "complete" }

/** Named as their error codes. */
export type Refusal =
  "concurrentTransactions" | "invalidProducerIdMapping" | "invalidTxnState" | "producerFenced" | "transactionAbortable"

export interface Decision {
  /** Absent: nothing changes. */
  readonly next?: Transaction
  readonly refusal?: Refusal
}

export interface Facts {
  readonly nowMs: number
  /** One that nobody has had. Without it a decision that needs one is "needsProducerId". */
  readonly spareProducerId?: number | undefined
}

/** An int16 holds one more, for the marker that fences it. */
const producerEpochMax = 0x7ffe

const nobody: ReadonlyMap<string, Participant> = new Map()

const isSame = (one: Producer | undefined, other: Producer): boolean =>
  one?.producerId === other.producerId && one.producerEpoch === other.producerEpoch

const raised = ({ producerEpoch, producerId }: Producer): Producer => ({ producerId, producerEpoch: producerEpoch + 1 })

/** The next epoch, or a new id where the epochs are used up. */
const successorOf = (producer: Producer | undefined, { spareProducerId }: Facts): Producer | undefined => {
  if (producer !== undefined && producer.producerEpoch < producerEpochMax) return raised(producer)
  return spareProducerId === undefined ? undefined : { producerId: spareProducerId, producerEpoch: 0 }
}

const identityRefusal = ({ producer }: Transaction, asking: Producer): Refusal | undefined => {
  if (asking.producerId !== producer.producerId) return "invalidProducerIdMapping"
  return asking.producerEpoch === producer.producerEpoch ? undefined : "producerFenced"
}

type Outcome = Decision | "needsProducerId"
type CommandOf<Kind> = Command & { readonly kind: Kind }

/** Ends the transaction under the next epoch. `previous` may learn of that epoch by asking again. */
const endRaised = (state: Transaction, isCommit: boolean, previous: Producer | undefined, facts: Facts): Outcome => {
  const producer = successorOf(state.producer, facts)
  if (producer === undefined) return "needsProducerId"
  const next = { ...state, producer, previous, updatedMs: facts.nowMs }
  if (state.phase !== "Ongoing") return { next: { ...next, phase: "CompleteAbort" } }
  return { next: { ...next, phase: isCommit ? "PrepareCommit" : "PrepareAbort", marker: raised(state.producer) } }
}

const init = (state: Transaction | undefined, { producer: asking, timeoutMs }: CommandOf<"init">, facts: Facts): Outcome => {
  const isRepeated = asking !== undefined && state?.phase !== "Ongoing" && isSame(state?.previous, asking)
  if (state !== undefined) {
    if (asking !== undefined && !isRepeated && !isSame(state.producer, asking)) return { refusal: "producerFenced" }
    if (isPrepared(state)) return { refusal: "concurrentTransactions" }
    if (state.phase === "Ongoing") {
      const aborting = endRaised(state, false, asking, facts)
      return typeof aborting === "string" ? aborting : { ...aborting, refusal: "concurrentTransactions" }
    }
  }
  const producer = isRepeated ? state?.producer : successorOf(state?.producer, facts)
  if (producer === undefined) return "needsProducerId"
  const fresh = { phase: "Empty", marker: undefined, participants: nobody, startedMs: -1, updatedMs: facts.nowMs } as const
  return { next: { ...fresh, producer, previous: asking, serial: state?.serial ?? 0, timeoutMs } }
}

const enlist = (
  state: Transaction,
  { kind, participants, producer }: CommandOf<"add" | "verify">,
  { nowMs }: Facts
): Decision => {
  const refusal = identityRefusal(state, producer) ?? (isPrepared(state) ? "concurrentTransactions" : undefined)
  if (refusal !== undefined) return { refusal }
  const missing = participants.filter((one) => !state.participants.has(participantKey(one)))
  if (missing.length === 0) return {}
  if (kind === "verify") return { refusal: "transactionAbortable" }
  const all = new Map(state.participants)
  for (const one of missing) all.set(participantKey(one), one)
  const next = { ...state, participants: all, updatedMs: nowMs }
  if (state.phase === "Ongoing") return { next }
  // By the clock too, so that it still rises after the log was restored from a backup.
  return { next: { ...next, phase: "Ongoing", startedMs: nowMs, serial: Math.max(state.serial + 1, nowMs) } }
}

/** The answer to an end that was decided before. */
const endAgain = ({ phase }: Transaction, isCommit: boolean): Decision => {
  if (phase === (isCommit ? "CompleteCommit" : "CompleteAbort")) return {}
  return { refusal: phase === (isCommit ? "PrepareCommit" : "PrepareAbort") ? "concurrentTransactions" : "invalidTxnState" }
}

const end = (state: Transaction, { isCommit, producer, protocol }: CommandOf<"end">, facts: Facts): Outcome => {
  const { phase } = state
  if (protocol === 2 && phase !== "Ongoing" && phase !== "Empty" && isSame(state.previous, producer))
    return endAgain(state, isCommit)
  const refusal = identityRefusal(state, producer)
  if (refusal !== undefined) return { refusal }
  if (protocol === 1) {
    if (phase !== "Ongoing") return endAgain(state, isCommit)
    const prepared = isCommit ? "PrepareCommit" : "PrepareAbort"
    return { next: { ...state, phase: prepared, marker: producer, previous: undefined, updatedMs: facts.nowMs } }
  }
  if (isPrepared(state)) return { refusal: "concurrentTransactions" }
  // A client aborts also where none of its writes has arrived: the new epoch shuts out those that still may.
  return phase === "Ongoing" || !isCommit ? endRaised(state, isCommit, producer, facts) : { refusal: "invalidTxnState" }
}

/** A clock that was set back must not keep a transaction open for that long. */
export const isOverdue = ({ phase, startedMs, timeoutMs }: Transaction, nowMs: number): boolean =>
  phase === "Ongoing" && Math.abs(nowMs - startedMs) > timeoutMs

export const decide = (state: Transaction | undefined, command: Command, facts: Facts): Outcome => {
  if (command.kind === "init") return init(state, command, facts)
  if (state === undefined) return { refusal: "invalidProducerIdMapping" }
  switch (command.kind) {
    case "add":
    case "verify":
      return enlist(state, command, facts)
    case "end":
      return end(state, command, facts)
    case "timeOut":
      return isOverdue(state, facts.nowMs) ? endRaised(state, false, state.producer, facts) : {}
    case "complete": {
      if (!isPrepared(state)) return {}
      const phase = state.phase === "PrepareCommit" ? "CompleteCommit" : "CompleteAbort"
      return { next: { ...state, phase, marker: undefined, participants: nobody, updatedMs: facts.nowMs } }
    }
  }
}
