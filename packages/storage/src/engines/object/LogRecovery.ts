/**
 * Taking over from an owner: its log is ended, then read from its checkpoint on.
 *
 * Invariants
 * - The objects of a log are numbered without gaps, and each is put only where there is none. So a seal under the next number keeps the
 *   owner from storing anything after it: what he had acknowledged lies before the seal, and what lies behind it was acknowledged to nobody.
 * - An owner removes only objects before its checkpoint, and stores that first. A seal that came to lie in such a gap ends nothing: the
 *   checkpoint, read again after the seal was put, is past it.
 * - An owner also deletes objects whose runs it has merged into shared objects, and only its checkpoint records that. So the checkpoint that
 *   counts is one that is still stored after the seal.
 */
import type { ObjectVersion } from "../../ObjectStore.js"
import { decodeWhole, encodeChecked } from "../../disk/CheckedJson.js"
import { type LogHead, type LogPart, readLogHead, sealBytes } from "./LogObject.js"
import { checkpointKey, logFolder, logObject } from "../../objects/ObjectNames.js"
import { rowOf, type Run, type RunRow, runOf } from "../../objects/Run.js"
import { hasReason, type StoreCalls } from "../../objectStores/StoreCalls.js"

/** What a log holds of one claim beyond the shard's manifest. */
export interface ClaimState {
  readonly startOffset: number
  readonly runs: ReadonlyArray<Run>
}

interface GrowingState {
  startOffset: number
  readonly runs: Array<Run>
}

export type ClaimStates = ReadonlyMap<number, ClaimState>

interface Checkpoint {
  /** The first object that is not accounted for here. */
  readonly next: number
  readonly claims: ReadonlyArray<readonly [claim: number, startOffset: number, runs: ReadonlyArray<RunRow>]>
}

/** Most objects that are looked at together. */
const windowCountMax = 32

/** Form 1 has the same fields, but records no merge into shared objects. Both forms are read. */
const checkpointForm = 2

export const encodeCheckpoint = (next: number, states: Iterable<readonly [number, ClaimState]>): Buffer => {
  const claims = [...states].map(([claim, { startOffset, runs }]) => [claim, startOffset, runs.map(rowOf)] as const)
  return encodeChecked("checkpoint", { next, claims } satisfies Checkpoint, checkpointForm)
}

const readCheckpoint = async (calls: StoreCalls, log: string): Promise<Checkpoint & { readonly version?: ObjectVersion }> => {
  const key = checkpointKey(log)
  try {
    const { bytes, version } = await calls.run(calls.store.get(key))
    return { ...decodeWhole<Checkpoint>("checkpoint", key, bytes, checkpointForm), version }
  } catch (error) {
    if (hasReason(error, "absent")) return { next: 0, claims: [] }
    throw error
  }
}

/** Puts a seal under a number; false where there is an object. */
export const putSeal = async (calls: StoreCalls, log: string, number: number, by: string): Promise<boolean> => {
  try {
    await calls.run(calls.store.put(`${logFolder}${logObject(log, number)}`, sealBytes(by), "absent"))
    return true
  } catch (error) {
    if (hasReason(error, "conflict")) return false
    throw error
  }
}

const note = (states: Map<number, GrowingState>, { claim, startOffset, run }: LogPart): void => {
  const state = states.get(claim) ?? { startOffset: 0, runs: [] }
  states.set(claim, state)
  state.startOffset = Math.max(startOffset, state.startOffset)
  if (run !== undefined) state.runs.push(run)
}

/** Reads from `next` on, and seals the log where it ends. */
const readToEnd = async (
  calls: StoreCalls,
  log: string,
  by: string,
  next: number,
  visit: (part: LogPart) => void
): Promise<void> => {
  for (let number = next, count = 1; ; count = Math.min(count * 2, windowCountMax)) {
    const numbers = Array.from({ length: count }, (_, index) => number + index)
    const heads: ReadonlyArray<LogHead | undefined> = await Promise.all(numbers.map((one) => readLogHead(calls, log, one)))
    for (const head of heads) {
      if (head === undefined) {
        if (await putSeal(calls, log, number, by)) return
        // The owner was faster: it is looked at again.
        break
      }
      if ("sealedBy" in head) return
      for (const part of head.parts) visit(part)
      number++
    }
  }
}

/** Ends a log in the name of another one, and returns what it holds by claim. */
export const takeOver = async (calls: StoreCalls, log: string, by: string): Promise<ClaimStates> => {
  for (let checkpoint = await readCheckpoint(calls, log); ;) {
    const { next, claims, version } = checkpoint
    const states = new Map<number, GrowingState>(
      claims.map(([claim, startOffset, rows]) => [claim, { startOffset, runs: rows.map(runOf) }])
    )
    await readToEnd(calls, log, by, next, (part) => note(states, part))
    checkpoint = await readCheckpoint(calls, log)
    if (checkpoint.version === version) return states
  }
}

/** How long the content of an ended log is remembered. Its shards are usually taken over within seconds of each other. */
const rememberedMs = 60_000

/** Reads the log of an earlier owner once for all the shards that are taken from it. */
export class EndedLogs {
  private readonly byName = new Map<string, { readonly states: Promise<ClaimStates>; usedAtMs: number }>()

  constructor(
    private readonly calls: StoreCalls,
    private readonly now: () => number
  ) {}

  end(log: string, by: string): Promise<ClaimStates> {
    const known = this.byName.get(log)?.states
    const states = known ?? takeOver(this.calls, log, by)
    this.byName.set(log, { states, usedAtMs: this.now() })
    if (known === undefined) states.catch(() => this.byName.delete(log))
    return states
  }

  forgetUnused(): void {
    for (const [log, { usedAtMs }] of this.byName) if (this.now() - usedAtMs > rememberedMs) this.byName.delete(log)
  }
}
