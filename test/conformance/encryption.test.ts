/**
 * Encryption at rest on one node, with all engines: what the data directory, the stores, a backup and the log show.
 */
import { createHash } from "node:crypto"
import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import { expect, it, onTestFinished } from "vitest"
import { HdfsDouble } from "../../packages/storage/test/HdfsDouble.js"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { BrokerProcess } from "../support/BrokerProcess.js"
import {
  admin,
  expectSecrets,
  filesBelow,
  keyFileWith,
  marker,
  newMasterKey,
  revealing,
  storeSecrets,
  temporaryFolder
} from "../support/KnownSecrets.js"
import { doubleAccess, s3Settings } from "../support/S3Topics.js"
import { until } from "../support/Until.js"

const engines = ["file", "rocksdb", "s3", "hdfs"]

it("is turned on for existing data, rotated, backed up and restored, and no stored byte shows a message or a secret", async () => {
  const [s3, hdfs] = [await S3Double.start(), await HdfsDouble.start()]
  const settings = {
    ...s3Settings(doubleAccess(s3), "encrypted"),
    "storage.s3.gatherMs": 10,
    "storage.hdfs.url": hdfs.url,
    "storage.hdfs.user": "broker",
    "storage.tier.store": "s3",
    "storage.tier.afterSeconds": 1,
    "storage.tier.localSeconds": 0,
    "auth.allowAnonymous": true,
    "auth.defaultAcl": "allow",
    "log.level": "debug"
  }
  const prepare = async () => {
    const prepared = await BrokerProcess.prepare({ settings, hasAllProtocols: true })
    onTestFinished(() => prepared.remove())
    return prepared
  }
  onTestFinished(async () => void (await Promise.all([s3.stop(), hdfs.stop()])))
  const broker = await prepare()
  const remote = async () => {
    const { objects } = await Effect.runPromise(s3.store.list(""))
    const got = Effect.forEach(objects, ({ key }) =>
      Effect.option(Effect.map(s3.store.get(key), ({ bytes }) => [key, bytes] as const))
    )
    const inS3 = (await Effect.runPromise(got)).flatMap((one) => (one._tag === "Some" ? [one.value] : []))
    return [...inS3, ...hdfs.contents.map((bytes) => ["hdfs", bytes] as const)]
  }
  const isTiered = async () => (await remote()).some(([key]) => key.includes("tier/"))

  await broker.start()
  for (const engine of engines) await admin(broker, "PUT", `topics/${engine}`, { engine })
  await storeSecrets(broker, "before", engines)
  await until(isTiered, "the tier has an object")
  await broker.stop()
  expect(revealing([...filesBelow(broker.dataDir), ...(await remote())]).join()).toMatch(/raft.*rocksdb.*shards.*tier.*hdfs/)

  const [first, second] = [newMasterKey(), newMasterKey()]
  const keyFile = keyFileWith(first)
  await broker.start({ "encryption.keyFile": keyFile })
  await storeSecrets(broker, "after", engines)
  writeFileSync(keyFile, `${second}\n${first}\n`)
  const rotated = await broker.command("encryption", "rotate", "--wait")
  expect(rotated.stdout, rotated.stderr).toMatch(/metadata +2 of 2 +done\n$/)
  expect(revealing(filesBelow(join(broker.dataDir, "rocksdb")))).toEqual([])
  await broker.kill9()

  const digest = () =>
    filesBelow(broker.dataDir).flatMap(([name, bytes]) =>
      /lock/.test(name) ? [] : [name, createHash("sha1").update(bytes).digest("hex")]
    )
  const untouched = digest()
  await expect(broker.start()).rejects.toThrow(/is encrypted, and no master key is configured/)
  await expect(broker.start({ "encryption.keyFile": keyFileWith(first) })).rejects.toThrow(/does not hold the master key/)
  expect(digest()).toEqual(untouched)

  const newest = { "encryption.keyFile": keyFileWith(second) }
  await broker.start(newest)
  const backup = join(temporaryFolder(), "backup")
  expect(await broker.command("backup", backup)).toMatchObject({ code: 0 })
  await broker.stop()
  const masterKeys = [first, second, Buffer.from(first, "base64"), Buffer.from(second, "base64")]
  expect(revealing([...filesBelow(broker.dataDir), ...filesBelow(backup), ...(await remote())], ...masterKeys)).toEqual([])
  // The log names users and clients.
  for (const secret of [first, second, `${marker}-password`, " queued", " retained"]) expect(broker.output).not.toContain(secret)

  const restored = await prepare()
  expect((await restored.command("restore", backup, ...restored.settingsFlags())).stderr).toContain("no master key is configured")
  expect(await restored.command("restore", backup, ...restored.settingsFlags(newest))).toMatchObject({ code: 0 })
  expect(revealing(filesBelow(restored.dataDir))).toEqual([])
  const keepsTierObjects = ({ dataDir }: BrokerProcess) => existsSync(join(dataDir, "shards", "keep-tier-objects"))
  expect([broker, restored].map(keepsTierObjects)).toEqual([false, true])
  await restored.start(newest)
  for (const round of ["before", "after"]) await expectSecrets(restored, round, engines)
}, 180_000)
