/**
 * What the metadata need beside an `EncryptedRaftStore`: exports and backups of them are an `EncryptedFile`, and the store can ask for a
 * snapshot when its keys are rotated.
 */
import { encryptFile } from "@effectmq/storage/EncryptedFile"
import { Keyring } from "@effectmq/storage/Keyring"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { ClusterControl } from "./ClusterControl.js"

/** Takes the place of the `ClusterControl` below it. */
export const layer: Layer.Layer<ClusterControl, never, ClusterControl | Keyring> = Layer.scoped(
  ClusterControl,
  Effect.gen(function* () {
    const control = yield* ClusterControl
    const keyring = yield* Keyring
    for (const store of keyring.stores()) store.useSnapshots?.(control.takeSnapshot)
    const encrypted = Effect.map(Stream.runCollect(control.exportSnapshot), (pieces) =>
      encryptFile(keyring, Buffer.concat([...pieces]))
    )
    return { ...control, exportSnapshot: Stream.fromEffect(encrypted) }
  })
)
