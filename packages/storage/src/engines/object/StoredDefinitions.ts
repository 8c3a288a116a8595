/**
 * The definitions of topics in an object store: an object for each.
 */
import * as Effect from "effect/Effect"
import type { StorageError } from "../../StorageError.js"
import type { TopicDefinition, TopicDefinitions } from "../../ports/TopicDefinitions.js"
import { decodeWhole, encodeChecked } from "../../disk/CheckedJson.js"
import { definitionFolder, definitionKey, manifestFolder } from "../../objects/ObjectNames.js"
import { hasReason, type StoreCalls, toStorageError } from "../../objectStores/StoreCalls.js"

const readsAtOnce = 16

const read = async (calls: StoreCalls, key: string): Promise<TopicDefinition | undefined> => {
  const [tenant, topic] = key.slice(definitionFolder.length).split("/") as [string, string]
  try {
    const { bytes } = await calls.run(calls.store.get(key))
    return { tenant, topic, definition: decodeWhole("topic", key, bytes) }
  } catch (error) {
    // Removed since it was listed.
    if (hasReason(error, "absent")) return undefined
    throw error
  }
}

const list = async (calls: StoreCalls): Promise<ReadonlyArray<TopicDefinition>> => {
  const found: Array<TopicDefinition> = []
  for (let after: string | undefined; ;) {
    const { next, objects } = await calls.run(calls.store.list(definitionFolder, { after }))
    for (let at = 0; at < objects.length; at += readsAtOnce) {
      const some = await Promise.all(objects.slice(at, at + readsAtOnce).map(({ key }) => read(calls, key)))
      for (const one of some) if (one !== undefined) found.push(one)
    }
    if (next === undefined) return found
    after = next
  }
}

export const storedDefinitions = (calls: StoreCalls): TopicDefinitions => {
  const attempt = <A>(action: string, run: () => Promise<A>): Effect.Effect<A, StorageError> =>
    Effect.tryPromise({ try: run, catch: (cause) => toStorageError(action, cause) })
  return {
    list: attempt("listing the definitions of topics", () => list(calls)),
    put: ({ definition, tenant, topic }) =>
      attempt(`storing the definition of ${topic}`, async () => {
        await calls.run(calls.store.put(definitionKey(tenant, topic), encodeChecked("topic", definition)))
      }),
    hasShards: (tenant, topic) =>
      attempt(`looking for the partitions of ${topic}`, async () => {
        const { next, objects } = await calls.run(calls.store.list(`${manifestFolder}${tenant}/${topic}/`, { countMax: 1 }))
        return objects.length > 0 || next !== undefined
      }),
    remove: (tenant, topic) =>
      attempt(`removing the definition of ${topic}`, () => calls.run(calls.store.deleteMany([definitionKey(tenant, topic)])))
  }
}
