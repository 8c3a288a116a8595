/**
 * The wrapped keys of all nodes that write to an object store: an object for each.
 */
import * as Effect from "effect/Effect"
import type { KeyStore, StoredKey } from "../ports/KeyStore.js"
import { decodeWhole, encodeChecked } from "../disk/CheckedJson.js"
import { keyFolder } from "./ObjectNames.js"
import { type StoreCalls, toStorageError } from "../objectStores/StoreCalls.js"

const list = async (calls: StoreCalls): Promise<ReadonlyArray<StoredKey>> => {
  const found: Array<StoredKey> = []
  for (let after: string | undefined; ;) {
    const { next, objects } = await calls.run(calls.store.list(keyFolder, { after }))
    for (const { key } of objects) found.push(decodeWhole("key", key, (await calls.run(calls.store.get(key))).bytes))
    if (next === undefined) return found
    after = next
  }
}

export const storedKeys = (calls: StoreCalls): KeyStore => ({
  list: Effect.tryPromise({ try: () => list(calls), catch: (cause) => toStorageError("reading the keys", cause) }),
  put: ({ id, wrapped }) =>
    Effect.tryPromise({
      try: async () => void (await calls.run(calls.store.put(`${keyFolder}${id}`, encodeChecked("key", { id, wrapped })))),
      catch: (cause) => toStorageError("storing a key", cause)
    })
})
