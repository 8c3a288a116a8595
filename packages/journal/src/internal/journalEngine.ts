/**
 * A local engine behind a journal: shards are created, configured and removed on all replicas.
 */
import type { ShardId } from "@effectmq/schemas/ShardId"
import type { ShardOptions } from "@effectmq/storage/Shard"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { asStorageError, keyOf, placeOf, toJson } from "./calls.js"
import { JournalShard, type JournalWriter } from "./JournalShard.js"
import type { ShardSet } from "./ShardSet.js"

const usualBatchBytesMax = 16 * 1024 * 1024

export const journalEngine = (engine: ShardEngineService, shards: ShardSet, writer: JournalWriter): ShardEngineService => {
  const opened = new Map<string, { readonly shard: JournalShard; options: Buffer | undefined }>()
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
    // The journal syncs every entry, whatever the shard asks for.
    const options = toJson({ ...given, durability: "fsync", formerEngines: undefined })
    let known = opened.get(key)
    if (known === undefined) {
      if (writer.failure !== undefined) throw writer.failure
      const held = shards.held.get(key)
      const local = held?.shard ?? (await shards.create(key, given))
      known = {
        shard: new JournalShard(key, local, writer, engine.batchBytesMax ?? usualBatchBytesMax),
        options: held && toJson(held.options)
      }
      opened.set(key, known)
    }
    // Appends come later in the journal, so there is nothing to wait for.
    if (known.options?.equals(options) !== true) writer.submit({ kind: "open", key, payload: options }, () => {})
    known.options = options
    return known.shard
  }

  const remove = (key: string): Promise<void> =>
    new Promise((resolve, reject) => {
      const known = opened.get(key)
      if (known !== undefined) known.shard.isRemoved = true
      if (!opened.delete(key) && !shards.held.has(key)) return resolve()
      writer.submit({ kind: "remove", key, payload: toJson(null) }, (error) => (error === undefined ? resolve() : reject(error)))
    })

  return {
    ...engine,
    open: (id, options) => inTurn(id, (key) => open(key, options)),
    remove: (id) => inTurn(id, remove),
    list: Effect.sync(() =>
      Array.from(new Set([...shards.held.keys(), ...opened.keys()]), placeOf).flatMap((one) =>
        one.engine === engine.name ? [one.id] : []
      )
    ),
    fenced: () => writer.refusal() ?? engine.fenced()
  }
}
