/**
 * Encryption at rest over every engine: the engines' own suite, what the stored bytes show, and rewrites under load and faults.
 */
import { randomBytes } from "node:crypto"
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { batchHeaderSizeBytes, batchRecordCount, sealBatch } from "@effectmq/schemas/record/RecordBatch"
import { Disk, type DiskService } from "@effectmq/storage/disk/Disk"
import * as DiskKeyring from "@effectmq/storage/DiskKeyring"
import * as EncryptedEngine from "@effectmq/storage/EncryptedEngine"
import { decryptFile } from "@effectmq/storage/encryption/EncryptedFile"
import { batchOverheadBytes, envelopeFormat, envelopeLayout, generationOf } from "@effectmq/storage/encryption/Envelope"
import * as FileMasterKey from "@effectmq/storage/FileMasterKey"
import { asLent } from "@effectmq/storage/batches/FrameMemory"
import { Keyring, type KeyringService } from "@effectmq/storage/encryption/Keyring"
import { lend } from "@effectmq/storage/batches/LentBatch"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import * as MemoryObjectStore from "@effectmq/storage/MemoryObjectStore"
import { ObjectStore, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import * as RocksEngine from "@effectmq/storage/RocksEngine"
import type { Shard, ShardOptions } from "@effectmq/storage/Shard"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as SharedTierEngine from "@effectmq/storage/SharedTierEngine"
import { SimulatedDisk } from "@effectmq/storage/disk/SimulatedDisk"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as TieredEngine from "@effectmq/storage/TieredEngine"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterAll, describe, expect, it, onTestFinished } from "vitest"
import { suite } from "@effectmq/testing/EngineSuite"
import type { NodeTier } from "../src/tier/shared/NodeTier.js"
import { engineOver, keysOf } from "./ObjectSupport.js"
import {
  append,
  appendBatch,
  batchOf,
  fileLayer,
  idOf,
  plainOptions,
  readAll,
  recordsOf,
  run,
  type StoredRecord,
  seeded,
  start,
  until
} from "./Support.js"

type EngineLayer = Layer.Layer<ShardEngine, StorageError>

const folder = mkdtempSync(join(tmpdir(), "effectmq-encryption-"))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const newKey = () => randomBytes(32).toString("base64")
const keyFile = (...lines: ReadonlyArray<string>) => {
  const path = join(mkdtempSync(join(folder, "key-")), "master.key")
  writeFileSync(path, lines.join("\n"))
  return path
}
const master = keyFile(newKey())
const newDisk = () => {
  const disk = new SimulatedDisk(seeded(1))
  disk.makeDirectory("/data")
  return disk
}
const newStore = () => Effect.runSync(MemoryObjectStore.make)

const keyringOn = (disk: DiskService, path = master): Promise<KeyringService> =>
  run(
    DiskKeyring.make({ directory: "/data/keys" }).pipe(
      Effect.provideService(Disk, disk),
      Effect.provide(FileMasterKey.layer({ path }))
    )
  )

const under = (keyring: KeyringService, engine: EngineLayer) =>
  Layer.provide(EncryptedEngine.layer(engine), Layer.succeed(Keyring, keyring))

const rewriteAll = async ({ current, stores }: KeyringService) => {
  const progress = { generation: current().generation, isRepeated: false, plan: () => {}, advance: async () => {} }
  for (const store of stores()) await run(store.rewrite(progress))
}

const filesOn = (disk: SimulatedDisk) =>
  ["/data/wal", "/data/segments"].flatMap((path) => disk.list(path).map((name) => disk.content(`${path}/${name}`)))

const objectsIn = async (store: ObjectStoreService) =>
  Promise.all((await keysOf(store)).map(async (key) => (await run(store.get(key))).bytes))

const small = { batchBytesMax: 4096, tombstoneRetentionMs: 0 }

/** Each gives an engine, and all bytes that it has stored. */
const stores: Readonly<Record<string, () => { layer: EngineLayer; stored: () => Promise<ReadonlyArray<Buffer>> }>> = {
  file: () => {
    const disk = newDisk()
    return { layer: fileLayer(disk, { largeBatchBytes: 500 }), stored: async () => filesOn(disk) }
  },
  tier: () => {
    const [disk, store] = [newDisk(), newStore()]
    const tiered = TieredEngine.layer(fileLayer(disk), { isUsual: true, objectBytes: 3000, localBytes: 3000 })
    const layer = Layer.provide(tiered, Layer.succeed(ObjectStore, store))
    return { layer, stored: async () => [...filesOn(disk), ...(await objectsIn(store))] }
  },
  objects: () => {
    const store = newStore()
    return { layer: engineOver(store), stored: () => objectsIn(store) }
  },
  rocksdb: () => {
    const directory = mkdtempSync(join(folder, "rocks-"))
    const paths = () => readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => join(directory, name))
    const stored = async () => paths().flatMap((path) => (statSync(path).isFile() ? [readFileSync(path)] : []))
    return { layer: RocksEngine.layer({ directory, ...small, runBytes: 2000, tailBytesMax: 3000 }), stored }
  }
}

for (const name of ["file", "objects", "rocksdb"]) {
  suite(`encrypted ${name}`, () => {
    const keyring = Layer.provide(
      DiskKeyring.layerDisk({ directory: "/data/keys" }),
      Layer.merge(Layer.succeed(Disk, newDisk()), FileMasterKey.layer({ path: master }))
    )
    return {
      layer: Layer.provide(EncryptedEngine.layer(stores[name]().layer), keyring),
      survives: true,
      runs: 3,
      overheadBytes: batchOverheadBytes
    }
  })
}

const envelopesIn = (files: ReadonlyArray<Buffer>) =>
  files.flatMap((bytes) => {
    const found: Array<Buffer> = []
    for (let at = bytes.indexOf(envelopeFormat); at >= 0; at = bytes.indexOf(envelopeFormat, at + 1))
      found.push(bytes.subarray(at))
    return found
  })

const write = async (shard: Shard, count: number) => {
  for (let left = count; left > 0; left--) {
    const offset = shard.endOffset()
    await append(shard, [
      { key: `SECRET-key-${offset % 7}`, value: `SECRET-${offset}-`.padEnd(offset % 5 === 0 ? 700 : 100, "x") }
    ])
  }
}

const expectWhole = async (shard: Shard, count: number) => {
  const records = await readAll(shard)
  expect(records.length).toBeGreaterThanOrEqual(count - shard.startOffset())
  expect(
    records.filter(({ offset, value }, at) => offset !== records[0].offset + at || !value?.startsWith(`SECRET-${offset}-`))
  ).toEqual([])
}

const kept: ShardOptions = { ...plainOptions, tier: {} }
const compacted: ShardOptions = { ...plainOptions, cleanup: "compact" }

describe.each(Object.keys(stores))("%s", (name) => {
  it("encrypts existing data and rotates keys while it is used, and leaves no old byte", async () => {
    const { layer, stored } = stores[name]()
    const plain = await start(layer)
    await write(await plain.open("kept", kept), 60)
    await write(await plain.open("compacted", compacted), 30)
    await write(await plain.open("removed"), 10)
    await run(plain.engine.clean)
    await write(await plain.open("kept", kept), 5)
    await run((await plain.open("kept", kept)).trim(3))
    await run(plain.engine.remove(idOf("removed")))
    await plain.close()
    expect((await stored()).some((bytes) => bytes.includes("SECRET"))).toBe(true)

    const keyring = await keyringOn(newDisk())
    for (const generation of [1, 2]) {
      let running = await start(under(keyring, layer))
      const [shard, table] = [await running.open("kept", kept), await running.open("compacted", compacted)]
      await write(shard, 3)
      await run(keyring.rotate(generation))
      await Promise.all([rewriteAll(keyring), write(shard, 30), write(table, 10), expectWhole(shard, 65)])
      // RocksDB drops replaced values at its next start.
      if (name === "rocksdb") {
        await running.close()
        running = await start(under(keyring, layer))
      }
      expect((await stored()).some((bytes) => bytes.includes("SECRET"))).toBe(false)
      expect(new Set(envelopesIn(await stored()).map((one) => generationOf(one)))).toEqual(new Set([generation]))
      await expectWhole(await running.open("kept", kept), 65 + 33 * generation)
      const reopened = await running.open("compacted", compacted)
      await run(running.engine.clean)
      const end = reopened.endOffset()
      expect((await readAll(reopened)).map(({ offset }) => offset)).toEqual([7, 6, 5, 4, 3, 2, 1].map((back) => end - back))
      await running.close()
    }
  })
})

it("loses nothing and reuses no nonce wherever the power fails in a rotation", async () => {
  const nonces: Array<string> = []
  const watched = (keyring: KeyringService): KeyringService => ({
    ...keyring,
    encrypt: (tenant, context, plain, headroom = 0) => {
      const bytes = keyring.encrypt(tenant, context, plain, headroom)
      nonces.push(bytes.toString("hex", headroom, headroom + envelopeLayout.ciphertext))
      return bytes
    }
  })
  let cuts = 0
  for (let call = 1; ; call += process.env.EFFECTMQ_TEST_FULL === "1" ? 1 : 11) {
    const disk = newDisk()
    const plain = await start(fileLayer(disk))
    await write(await plain.open("a"), 25)
    await plain.close()
    const keyring = await keyringOn(disk)
    const running = await start(under(watched(keyring), fileLayer(disk, { largeBatchBytes: 500 })))
    const shard = await running.open("a")
    await write(shard, 10)
    disk.failAt(disk.calls + call, { kind: "crash" })
    await Promise.allSettled([run(keyring.rotate(2)).then(() => rewriteAll(keyring)), write(shard, 10)])
    const acknowledged = shard.committedOffset()
    const isPast = !disk.crashed
    disk.crash()
    await running.close()
    if (isPast) break
    cuts++
    const after = disk.restarted("lost")
    const again = await keyringOn(after)
    const restarted = await start(under(watched(again), fileLayer(after)))
    const recovered = await restarted.open("a")
    await write(recovered, 3)
    await run(again.rotate(2))
    await rewriteAll(again)
    await expectWhole(recovered, acknowledged + 3)
    expect(filesOn(after).some((bytes) => bytes.includes("SECRET"))).toBe(false)
    await restarted.close()
  }
  expect(cuts).toBeGreaterThan(10)
  expect(new Set(nonces).size).toBe(nonces.length)
})

it("gives each tenant and each start a data key of its own", async () => {
  const disk = newDisk()
  const dataKeyOf = (keyring: KeyringService, tenant: string) =>
    keyring.encrypt(tenant, Buffer.from("here"), Buffer.from("x")).toString("hex", envelopeLayout.dataKey, envelopeLayout.counter)
  const [first, second] = [await keyringOn(disk), await keyringOn(disk)]
  expect(first.current()).toEqual(second.current())
  expect(new Set([dataKeyOf(first, "a"), dataKeyOf(first, "a"), dataKeyOf(first, "b"), dataKeyOf(second, "a")]).size).toBe(3)
})

it("gives back envelopes of any size", async () => {
  const keyring = await keyringOn(newDisk())
  for (const size of [0, 1, 65_536, 65_537, 200_000]) {
    const [context, plain] = [Buffer.from("here"), randomBytes(size)]
    expect(keyring.decryptNow(context, keyring.encrypt("a", context, plain))?.equals(plain)).toBe(true)
  }
})

it("reuses the memory of large batches and decrypts segments in place, and every reader gets what was written", async () => {
  const keyring = await keyringOn(newDisk())
  const [memories, overwritten] = [new Set<ArrayBufferLike | undefined>(), new Set<boolean | undefined>()]
  const watched: KeyringService = {
    ...keyring,
    encrypt: (...given) => {
      memories.add(given[4]?.buffer)
      return keyring.encrypt(...given)
    },
    decryptNow: (...given) => {
      overwritten.add(given[2])
      return keyring.decryptNow(...given)
    }
  }
  const sizes = { walFileBytes: 400_000, groupBytesMax: 200_000, batchBytesMax: 200_000, segmentBytes: 1_000_000 }
  const inner = await start(fileLayer(newDisk(), sizes))
  const layer = under(watched, Layer.succeed(ShardEngine, inner.engine))
  const running = await start(layer)
  const shard = await running.open("a")
  const values = Array.from({ length: 60 }, (_, at) => `${at}-`.repeat(50_000).slice(0, 100_000))
  const early: Array<Uint8Array> = []
  for (const [at, value] of values.entries()) {
    await append(shard, [{ key: "k", value }])
    if (at % 20 === 0) early.push(...(await run(shard.read(at, { bytesMax: 1 }))).batches)
  }
  expect(memories.size).toBeLessThan(values.length)
  const isRight = (records: ReadonlyArray<StoredRecord>) => records.filter(({ offset, value }) => value === values[offset]).length
  // It has none of the batches in plain.
  const reading = await start(layer)
  const cold = await reading.open("a")
  const readers = await Promise.all([1, 300_000, 300_000].map((bytesMax) => readAll(cold, { bytesMax })))
  readers.push(await readAll(cold, { bytesMax: 300_000 }), await readAll(shard))
  expect([...readers, recordsOf(early)].map(isRight)).toEqual([60, 60, 60, 60, 60, 3])
  expect(overwritten).toContain(true)
  const damaged = batchOf([{ key: "k", value: values[0] }]).fill(0, 500, 501)
  await expect(appendBatch(shard, damaged)).rejects.toMatchObject({ reason: "malformed" })
  for (const one of [reading, running, inner]) await one.close()
})

it("opens what release 0.6.0 has stored", async () => {
  const stored = Buffer.from(
    "ZWZmZWN0bXEgZW5jcnlwdGVkIDEgMTI0IGIxYWU1Njc4CnsiaWQiOiIwMDAwMDAwMTE1ZjQ3Y2RkYTdiYTI3NTkiLCJ3cmFwcGVkIjoiZmlsZTplODRkMmYyMzhkYTk1YTE3Ojd5Ti9hT0hYckxmb2xXOVRPRFJHY3lCdDIzaDNjNnp6Wm5acDM4bk12aldhT0FOYW9TY0ozQT09In0K/0VNAQAAAAEV9Hzdp7onWa1O0I6m6yZmm15MaLb9h/mjFtl8/n23SP9r6nNn38F+HV5g82MfA4wAAAAAKnuyJ3gWH7BPP0HjVpAv+pSbCQcfkQ==",
    "base64"
  )
  const path = keyFile(Buffer.alloc(32, 7).toString("hex"))
  expect(String(await run(decryptFile(FileMasterKey.make({ path }), stored)))).toBe("frozen")
})

it("serves no batch that was altered, moved or put into another shard", async () => {
  const inner = await start(MemoryEngine.layer())
  const running = await start(under(await keyringOn(newDisk()), Layer.succeed(ShardEngine, inner.engine)))
  await write(await running.open("a"), 1)
  const [batch] = (await run((await inner.open("a")).read(0, { bytesMax: 1 }))).batches
  const altered = Buffer.from(batch)
  altered[batchHeaderSizeBytes + envelopeLayout.ciphertext + 70] ^= 1
  sealBatch(altered, 0, altered.length, batchRecordCount(altered))
  const readBack = async (topic: string, bytes: Uint8Array) => {
    const offset = await appendBatch(await inner.open(topic), Buffer.from(bytes))
    return run((await running.open(topic)).read(offset, { bytesMax: 1 }))
  }
  await expect(readBack("a", batch)).rejects.toMatchObject({ reason: "corrupt" })
  await expect(readBack("b", batch)).rejects.toMatchObject({ reason: "corrupt" })
  await run(inner.engine.remove(idOf("a")))
  await expect(readBack("a", altered)).rejects.toMatchObject({ reason: "corrupt" })
  await running.close()
  await inner.close()
})

it("decrypts nothing that was just appended, and for a reader by key only what it wants, once a range is indexed", async () => {
  const keyring = await keyringOn(newDisk())
  let decrypted = 0
  const decryptNow: KeyringService["decryptNow"] = (...given) => {
    decrypted++
    return keyring.decryptNow(...given)
  }
  const inner = await start(MemoryEngine.layer())
  const layer = under({ ...keyring, decryptNow }, Layer.succeed(ShardEngine, inner.engine))
  const writing = await start(layer)
  const written = await writing.open("a")
  const value = "x".repeat(3000)
  await Promise.all(
    Array.from({ length: 500 }, (_, at) =>
      append(
        written,
        [0, 1].map(() => ({ key: `k${at % 100}`, value }))
      )
    )
  )
  expect(await readAll(written)).toHaveLength(1000)
  expect(decrypted).toBe(0)
  await writing.close()
  const running = await start(layer)
  const shard = await running.open("a")
  const offsetsOf = async (wanted: number, fromOffset: number) => {
    const keyFilter = (key: Uint8Array) => Buffer.from(key).toString() === `k${wanted}`
    return (await readAll(shard, { keyFilter, fromOffset })).map(({ offset }) => offset)
  }
  const expected = (wanted: number, from: number) =>
    Array.from({ length: 1000 }, (_, offset) => offset).filter((offset) => offset >= from && (offset >> 1) % 100 === wanted)
  expect(await offsetsOf(7, 415)).toEqual(expected(7, 415))
  expect(await offsetsOf(7, 0)).toEqual(expected(7, 0))
  decrypted = 0
  expect(await offsetsOf(42, 1)).toEqual(expected(42, 1))
  expect(decrypted).toBeLessThan(15)
  expect(decrypted).toBeGreaterThan(0)
  await running.close()
  await inner.close()
})

it("a rewrite while the tier is off leaves its records readable", async () => {
  const [disk, store, keyring] = [newDisk(), newStore(), await keyringOn(newDisk())]
  const tiered = TieredEngine.layer(fileLayer(disk), { isUsual: true, objectBytes: 3000, localBytes: 3000 })
  const withTier = under(keyring, Layer.provide(tiered, Layer.succeed(ObjectStore, store)))
  const before = await start(withTier)
  await write(await before.open("kept", kept), 60)
  await run(before.engine.clean)
  await before.close()
  expect(await keysOf(store)).not.toEqual([])

  const without = await start(under(keyring, fileLayer(disk)))
  await rewriteAll(keyring)
  await without.close()

  const after = await start(withTier)
  const shard = await after.open("kept", kept)
  expect(shard.startOffset()).toBe(0)
  await expectWhole(shard, 60)
  await after.close()
})

describe("master keys", () => {
  it("a wrong, missing or malformed one opens nothing and writes nothing", async () => {
    const disk = newDisk()
    await keyringOn(disk)
    const content = () => disk.list("/data/keys").map((name) => disk.content(`/data/keys/${name}`).toString())
    const before = content()
    await expect(keyringOn(disk, keyFile(newKey()))).rejects.toThrow(/does not hold the master key/)
    await expect(keyringOn(disk, join(folder, "absent"))).rejects.toThrow(/cannot be read/)
    await expect(keyringOn(disk, keyFile("# a comment", "hunter2"))).rejects.toThrow(/has no key in line 2/)
    await expect(keyringOn(disk, keyFile())).rejects.toThrow(/holds no key/)
    expect(content()).toEqual(before)
  })

  it("the old one is not needed after a rotation, also for what another node left in a bucket", async () => {
    const [old, next, store, disk] = [newKey(), newKey(), newStore(), newDisk()]
    const path = keyFile(old)
    const keyring = await keyringOn(disk, path)
    const here = await start(under(keyring, engineOver(store)))
    const other = await start(under(await keyringOn(newDisk(), path), engineOver(store)))
    await write(await other.open("a"), 5)
    await write(await other.open("b"), 5)
    await other.close()
    await expectWhole(await here.open("a"), 5)
    writeFileSync(path, `${next}\n${old}\n`)
    await run(keyring.rotate(2))
    await here.close()

    await keyringOn(disk, keyFile(next))
    await expect(start(under(await keyringOn(newDisk(), keyFile(old)), engineOver(store)))).rejects.toThrow(/cannot be unwrapped/)
    const keyless = await start(engineOver(store))
    await expect(keyless.open("b")).rejects.toThrow(/is encrypted/)
    await keyless.close()
    const fresh = await start(under(await keyringOn(newDisk(), keyFile(next)), engineOver(store)))
    await expectWhole(await fresh.open("b"), 5)
    await fresh.close()
  })
})

it("gives readers intact records while the memory of encrypted batches is reused", async () => {
  const disk = newDisk()
  const { close, engine, open } = await start(under(await keyringOn(disk), fileLayer(disk)))
  const shard = await open("a")
  const values = Array.from({ length: 40 }, (_, number) => `${number} `.repeat(1100))
  const held: Array<Uint8Array> = []
  for (const [offset, value] of values.entries()) {
    await appendBatch(shard, asLent(batchOf([{ key: "k", value }])))
    held.push(...(await run(shard.read(offset, { bytesMax: 1 }))).batches)
    if (offset % 5 === 0) await run(engine.clean)
  }
  expect(recordsOf(held).map(({ value }) => value)).toEqual(values)
  expect((await readAll(shard)).map(({ value }) => value)).toEqual(values)
  await close()
})

it("does not keep the plain form of a journal's entries", async () => {
  const disk = newDisk()
  const { close, open } = await start(under(await keyringOn(disk), fileLayer(disk)))
  const journal = await open("journal", { ...plainOptions, syncsAlone: true })
  const entry = batchOf([{ key: "0/1", value: "entry" }])
  lend(entry, () => entry.fill(0))
  await appendBatch(journal, entry)
  expect(entry.every((byte) => byte === 0)).toBe(true)
  expect((await readAll(journal)).map(({ value }) => value)).toEqual(["entry"])
  await close()
})

it("a rotation gives the new key to the shared tier of a shard that its replica has not opened yet", async () => {
  const [keyring, store] = [await keyringOn(newDisk()), Layer.succeed(ObjectStore, newStore())]
  const writers = { current: "0".repeat(16), all: new Set(["0".repeat(16)]) }
  const own = await start(under(keyring, Layer.provide(TieredEngine.layer(MemoryEngine.layer(), { writers }), store)))
  onTestFinished(own.close)
  const tiered = { ...plainOptions, tier: {} }
  const lead = async () => {
    const options = { isEnabled: true, isUsual: true, cleanIntervalMs: 1, afterMs: 0, keyring }
    const { close, engine } = await start(
      Layer.provide(SharedTierEngine.layer(Layer.succeed(ShardEngine, own.engine), options), store)
    )
    const openAll = async () => void (await run(group.engine.open(idOf("lazy"), tiered)))
    const incarnationOf = () => () => ({ lineage: -1, born: 0 })
    const group = (engine.sharedTier as NodeTier).ofGroup({ groupId: 1, engine, incarnationOf, openAll })
    const primary = group.lead({ engine: group.engine, mayBegin: () => true })
    const [replica] = (engine.sharedTier as NodeTier)["replicas"]
    const generations = () => [...replica.shardsByName.values()].flatMap((one) => one.tiered.rows.map((row) => row.generation))
    return { close: () => primary.close().then(close), generations, open: () => run(primary.engine.open(idOf("lazy"), tiered)) }
  }
  const first = await lead()
  await append(await first.open(), [{ key: "k", value: "v" }])
  await until(() => first.generations().length > 0)
  await first.close()

  const second = await lead()
  onTestFinished(second.close)
  await run(keyring.rotate(2))
  await rewriteAll({ ...keyring, stores: () => keyring.stores().filter(({ isShared }) => isShared) })
  await second.open()
  expect(second.generations()).toEqual([2])
})
