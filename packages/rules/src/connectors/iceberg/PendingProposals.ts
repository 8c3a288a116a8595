/**
 * The proposals of a connector that wait for their commit. Their unstored files count against one allowance of the node.
 */
import type { DataPart, PartsProposal } from "@effectmq/schemas/rpc/IcebergRpcs"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { Outage } from "../../Connector.js"

const pendingBytesMax = 64 * 1024 * 1024
/** A proposal has to fit into a frame between nodes. */
const proposalBytesMax = 8 * 1024 * 1024

/** The committers of a process hold at most this much for other shard groups. */
const receivedBytesMax = 128 * 1024 * 1024

const unstoredBytesOf = (files: ReadonlyArray<DataPart> = []): number =>
  files.reduce((sum, { unstored }) => sum + (unstored?.bytes.length ?? 0), 0)

/** Counts the files of another group until the scope ends. After a refusal, their sender stores them itself. */
export const holdReceived = (
  { of: { icebergReceived } }: Budget,
  files: ReadonlyArray<DataPart>
): Effect.Effect<void, Outage, Scope> => {
  const bytes = unstoredBytesOf(files)
  const take = Effect.suspend(() => {
    if (icebergReceived.bytes + bytes > icebergReceived.capped(receivedBytesMax))
      return Effect.fail(new Outage("the committer has no room to join more files"))
    icebergReceived.take(bytes)
    return Effect.void
  })
  return Effect.acquireRelease(take, () => Effect.sync(() => icebergReceived.release(bytes)))
}

export class PendingProposals {
  private readonly proposalsByKey = new Map<string | symbol, PartsProposal>()

  private readonly memory: Allowance

  constructor({ of }: Budget) {
    this.memory = of.icebergProposals
  }

  /** Whether a new proposal may keep these files in memory. */
  hasRoomFor(files: ReadonlyArray<DataPart>): boolean {
    return unstoredBytesOf(files) <= Math.min(proposalBytesMax, this.memory.capped(pendingBytesMax) - this.memory.bytes)
  }

  get(key: string | symbol): PartsProposal | undefined {
    return this.proposalsByKey.get(key)
  }

  set(key: string | symbol, proposal: PartsProposal): void {
    this.delete(key)
    this.proposalsByKey.set(key, proposal)
    this.memory.take(unstoredBytesOf(proposal.files))
  }

  delete(key: string | symbol): void {
    this.memory.release(unstoredBytesOf(this.get(key)?.files))
    this.proposalsByKey.delete(key)
  }

  /** Moves a proposal to a key that only the caller has, and deletes it when the scope ends. */
  claim(key: string): Effect.Effect<symbol, never, Scope> {
    const move = Effect.sync(() => {
      const [own, proposal] = [Symbol(), this.get(key)]
      this.delete(key)
      if (proposal !== undefined) this.set(own, proposal)
      return own
    })
    return Effect.acquireRelease(move, (own) => Effect.sync(() => this.delete(own)))
  }

  clear(): void {
    for (const key of this.proposalsByKey.keys()) this.delete(key)
  }
}
