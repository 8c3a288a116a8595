/**
 * An engine behind a journal: shards are created, configured and removed on all replicas.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { shardListing } from "@effectmq/storage/shards/ShardListing"
import { wrapEngine } from "@effectmq/storage/wrapEngine"
import * as Effect from "effect/Effect"
import { asStorageError, keyOf, placeOf, toJson } from "../storageCalls.js"
import { JournalShard, type JournalWriter, type ShardCopy } from "./JournalShard.js"
import { textOfOptions } from "../replica/sharedOptions.js"

/** The primary's shards, by key. */
export interface ShardCopies {
  readonly held: { has(key: string): boolean; keys(): Iterable<string> }
  /** Creates it if it is not held. `options`: those that the replicas have for it. */
  copyOf(key: string, options: ShardOptions): Promise<{ readonly shard: ShardCopy; readonly options?: ShardOptions }>
}

const usualBatchBytesMax = 16 * 1024 * 1024

export const journalEngine = (
  engine: Omit<ShardEngineService, "open" | "remove" | "list">,
  shards: ShardCopies,
  writer: JournalWriter
): ShardEngineService => {
  const opened = new Map<string, { readonly shard: JournalShard; options: string | undefined }>()
  const keyPrefix = `${engine.name}/`
  const idsOf = shardListing((key: string) =>
    key.startsWith(keyPrefix) ? (opened.get(key)?.shard.id ?? placeOf(key).id) : undefined
  )
  const turns = new Map<string, Promise<unknown>>()

  /** One call at a time for each name: a shard is created anew only when the one before it is gone. */
  const inTurn = <A>(id: ShardId, task: (key: string) => Promise<A>) =>
    Effect.tryPromise({
      try: () => {
        const key = keyOf(engine.name, id)
        const result = (turns.get(key) ?? Promise.resolve()).then(() => task(key))
        const turn: Promise<unknown> = result.catch(() => undefined).then(() => turns.get(key) === turn && turns.delete(key))
        turns.set(key, turn)
        return result
      },
      catch: asStorageError
    })

  const open = async (key: string, given: ShardOptions): Promise<JournalShard> => {
    const wanted = { ...given, formerEngines: undefined }
    const options = textOfOptions(wanted)
    let known = opened.get(key)
    if (known === undefined) {
      if (writer.failure !== undefined) throw writer.failure
      const copy = await shards.copyOf(key, wanted)
      known = {
        shard: new JournalShard(key, copy.shard, writer, engine.batchBytesMax ?? usualBatchBytesMax),
        options: copy.options && textOfOptions(copy.options)
      }
      opened.set(key, known)
    }
    // Appends come later in the journal, so there is nothing to wait for.
    if (known.options !== options) {
      writer.submit({ kind: "open", key, payload: Buffer.from(options) }, () => {})
      known.options = options
    }
    return known.shard
  }

  const remove = (key: string): Promise<void> =>
    new Promise((resolve, reject) => {
      const known = opened.get(key)
      if (known !== undefined) known.shard.isRemoved = true
      if (!opened.delete(key) && !shards.held.has(key)) return resolve()
      writer.submit({ kind: "remove", key, payload: toJson(null) }, (error) => (error === undefined ? resolve() : reject(error)))
    })

  return wrapEngine(engine, {
    open: (id, options) => inTurn(id, (key) => open(key, options)),
    remove: (id) => inTurn(id, remove),
    list: Effect.suspend(() => {
      const keys = [...shards.held.keys()]
      for (const key of opened.keys()) if (!shards.held.has(key)) keys.push(key)
      return idsOf(keys)
    }),
    space: {
      roomBytes: () => writer.roomBytes(),
      isExhausted: () => engine.space?.isExhausted() === true,
      expectRemoval: () => engine.space?.expectRemoval()
    },
    fenced: () => writer.refusal() ?? engine.fenced()
  })
}
