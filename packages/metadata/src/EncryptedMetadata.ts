/**
 * What the metadata need beside an `EncryptedRaftStore`: exports and backups of them are an `EncryptedFile`, and the store can ask for a
 * snapshot when its keys are rotated. `announce` and `keyCheck` make encryption a property of the cluster.
 */
import { InvalidMembership } from "@effectmq/schemas/metadata/MetadataError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { encryptedNodes } from "@effectmq/schemas/metadata/NodeAdmission"
import { encryptFile } from "@effectmq/storage/encryption/EncryptedFile"
import { Keyring } from "@effectmq/storage/encryption/Keyring"
import { MasterKey } from "@effectmq/storage/encryption/MasterKey"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { ClusterControl } from "./ClusterControl.js"
import type { Controller } from "./Controller.js"
import * as Definitions from "./Definitions.js"
import { type CheckKey, KeyCheck } from "./membership/KeyCheck.js"
import { Metadata } from "./Metadata.js"

const announceMs = 1000

/** Takes the place of the `ClusterControl` below it. */
export const layer: Layer.Layer<ClusterControl, never, ClusterControl | Keyring> = Layer.effect(
  ClusterControl,
  Effect.gen(function* () {
    const control = yield* ClusterControl
    const keyring = yield* Keyring
    for (const store of keyring.stores()) store.useSnapshots?.(control.takeSnapshot)
    const encrypted = (plain: typeof control.exportSnapshot) =>
      Stream.fromEffect(Effect.map(Stream.runCollect(plain), (pieces) => encryptFile(keyring, Buffer.concat([...pieces]))))
    return {
      ...control,
      exportSnapshot: encrypted(control.exportSnapshot),
      exportForBackup: (nodeIds: ReadonlyArray<number>) => encrypted(control.exportForBackup(nodeIds))
    }
  })
)

/** Keeps the node's record in `encryptedNodes` up to date. From then on the cluster admits only nodes with the master key. */
export const announce = (nodeId: number): Layer.Layer<never, never, Metadata | Controller | Keyring> =>
  Layer.effectDiscard(
    Effect.gen(function* () {
      const [metadata, keyring, name] = [yield* Metadata, yield* Keyring, String(nodeId)]
      const update = Effect.suspend(() => {
        const [image, { wrapped }] = [metadata.image(), keyring.current()]
        const isKnown = Definitions.get(image, encryptedNodes, defaultTenant, name)?.value.wrapped === wrapped
        if (isKnown || metadata.isStale() || !image.nodesById.has(name)) return Effect.void
        return Effect.ignoreCause(Definitions.change(defaultTenant, [Definitions.put(encryptedNodes, name, { wrapped })]), {
          log: "Debug"
        })
      })
      yield* update
      yield* update.pipe(Effect.delay(announceMs), Effect.forever, Effect.forkScoped)
    })
  )

/** Provide it below the metadata of a node with a master key. */
export const keyCheck: Layer.Layer<never, never, Keyring | MasterKey> = Layer.effect(
  KeyCheck,
  Effect.gen(function* () {
    const [keyring, master] = [yield* Keyring, yield* MasterKey]
    const check: CheckKey = (nodeId, { standing, wrappedKeys }) =>
      Effect.gen(function* () {
        // The keyring has verified the master key against the node's own data.
        if (standing === "encrypted" && keyring.isNew !== true) return
        const unwrapped = yield* Effect.result(Effect.firstSuccessOf(wrappedKeys.map((wrapped) => master.unwrap(wrapped))))
        if (unwrapped._tag === "Success") return
        const problem = `this node's master key is not that of the encrypted cluster: ${unwrapped.failure.message}`
        // In data from release 0.6.0, each node may have a master key of its own.
        if (standing === "plain") return yield* Effect.logWarning(problem)
        yield* Effect.ignoreCause(keyring.discardUnused, { log: "Debug" })
        return yield* new InvalidMembership({ nodeId, reason: problem })
      })
    return check
  })
)
