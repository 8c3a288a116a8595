/**
 * Bytes that leave the node, such as exported metadata: checked JSON with the wrapped node key, then an `Envelope`. The master key alone opens them.
 */
import * as Effect from "effect/Effect"
import { isEnvelope } from "./Envelope.js"
import { DataKeys } from "./DataKeys.js"
import { decodeChecked, encodeChecked } from "../disk/CheckedJson.js"
import type { KeyringService } from "./Keyring.js"
import type { StoredKey } from "../ports/KeyStore.js"
import type { MasterKeyService } from "./MasterKey.js"
import type { StorageError } from "../StorageError.js"
import { definiteError } from "../WriteOutcome.js"

const kind = "encrypted"
const start = Buffer.from(`effectmq ${kind} `)
const context = Buffer.from("an exported file")

export const isEncryptedFile = (bytes: Uint8Array): boolean => start.equals(bytes.subarray(0, start.length))

export const encryptFile = (keyring: KeyringService, plain: Uint8Array): Buffer => {
  const { id, wrapped } = keyring.current()
  return Buffer.concat([encodeChecked(kind, { id, wrapped }), keyring.encrypt("", context, plain)])
}

export const decryptFile = (master: MasterKeyService, bytes: Uint8Array): Effect.Effect<Buffer, StorageError> =>
  Effect.gen(function* () {
    const attempt = <A>(run: () => A) => Effect.try({ try: run, catch: (error) => error as StorageError })
    const damaged = definiteError({ reason: "corrupt", message: "it is damaged" })
    const head = yield* attempt(() => decodeChecked<StoredKey>(kind, "its key", Buffer.from(bytes)))
    if (!("value" in head) || !isEnvelope(bytes, head.end)) return yield* damaged
    const keys = new DataKeys()
    keys.add(head.value.id, yield* master.unwrap(head.value.wrapped))
    return (yield* attempt(() => keys.decrypt(context, bytes.subarray(head.end)))) ?? (yield* damaged)
  })
