/** The suite over the stores in memory and on this machine's disk. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { envelopeFormat, envelopeOverheadBytes } from "@effectmq/storage/encryption/Envelope"
import { type EncryptedStore, Keyring, type KeyringService } from "@effectmq/storage/encryption/Keyring"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import * as EncryptedRaftStore from "../src/stores/EncryptedRaftStore.js"
import * as MemoryRaftStore from "../src/stores/MemoryRaftStore.js"
import { RaftStore, type RaftStoreError } from "../src/RaftStore.js"
import * as SqliteRaftStore from "../src/SqliteRaftStore.js"
import { raftStoreSuite, type StorePlace } from "./RaftStoreSuite.js"

const over =
  (layer: () => Layer.Layer<RaftStore, RaftStoreError>): StorePlace["use"] =>
  (body) =>
    Effect.runPromise(Effect.provide(Effect.flatMap(RaftStore, body), layer()))

raftStoreSuite("MemoryRaftStore", 40, () => {
  const contents = MemoryRaftStore.emptyContents()
  return { use: over(() => MemoryRaftStore.layerOver(contents)), remove: () => {} }
})

raftStoreSuite("SqliteRaftStore", 6, () => {
  const directory = mkdtempSync(join(tmpdir(), "effectmq-raft-store-"))
  return {
    use: over(() => SqliteRaftStore.layer({ filename: join(directory, "raft.sqlite") })),
    remove: () => rmSync(directory, { recursive: true, force: true })
  }
})

it("EncryptedRaftStore ends a rewrite although a new leader has cut the log", async () => {
  const stores: Array<EncryptedStore> = []
  const keyring: Pick<KeyringService, "register"> = { register: (store) => Effect.sync(() => void stores.push(store)) }
  const noop = (index: number, term: number) => ({ kind: "noop", index, term }) as const
  const membership = { voters: [1], outgoingVoters: [], learners: [], members: [{ nodeId: 1, address: "" }] }
  const snapshot = { index: 2, term: 2, membership, chunks: 1, bytes: 1 }
  const progress = { generation: 1, isRepeated: false, plan: () => {}, advance: async () => {} }
  const inner = MemoryRaftStore.make(MemoryRaftStore.emptyContents())
  const ciphers: Pick<KeyringService, "encrypt"> = {
    // An envelope of generation 1.
    encrypt: (_tenant, _context, plain) =>
      Buffer.concat([envelopeFormat, Buffer.of(0, 0, 0, 1)], envelopeOverheadBytes + plain.length)
  }
  await Effect.gen(function* () {
    const store = yield* EncryptedRaftStore.make(inner)
    yield* store.persist({ hardState: { term: 1, votedFor: 1, commitIndex: 1 }, entries: [noop(1, 1), noop(2, 1), noop(3, 1)] })
    const [registered] = stores as [EncryptedStore]
    const rewrite = registered.rewrite(progress)
    expect((yield* Effect.flip(rewrite)).message).toContain("next snapshot")
    yield* store.persist({ hardState: { term: 2, votedFor: 2, commitIndex: 2 }, entries: [noop(2, 2)] })
    yield* store.stageSnapshotChunk(snapshot, 0, Buffer.of(1))
    yield* store.completeSnapshot(snapshot, "keep")
    expect(yield* rewrite).toEqual({})
  }).pipe(Effect.provideService(Keyring, { ...keyring, ...ciphers } as KeyringService), Effect.scoped, Effect.runPromise)
})
