/**
 * The S3 store, the engine over it and whole brokers, on MinIO.
 */
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Layer from "effect/Layer"
import { afterAll, beforeAll, it } from "vitest"
import { suite } from "@effectmq/testing/EngineSuite"
import { objectStoreSuite } from "../../../packages/storage/test/ObjectStoreSuite.js"
import { smallObjects } from "../../../packages/storage/test/ObjectSupport.js"
import { s3Settings, survivesItsBroker } from "../../support/S3Topics.js"
import { isTakenOver } from "../../support/StoreTakeover.js"
import { minioKeys, startMinio } from "./MinioServer.js"

let minio: Awaited<ReturnType<typeof startMinio>>
beforeAll(async () => {
  minio = await startMinio()
  await minio.put("/tests")
  await minio.put("/locked", { "x-amz-bucket-object-lock-enabled": "true" })
  const rule = "<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
  const lock = `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>${rule}</ObjectLockConfiguration>`
  await minio.put("/locked", {}, { "object-lock": "" }, Buffer.from(lock))
})
afterAll(() => minio?.stop())

const access = () => ({ endpoint: minio.endpoint, bucket: "tests", ...minioKeys })
const store = (prefix: string, bucket = "tests") =>
  Layer.suspend(() =>
    S3ObjectStore.layer({ endpoint: minio.endpoint, bucket, prefix, credentials: { source: "keys", ...minioKeys } })
  )

objectStoreSuite("object store", store("objects"))
objectStoreSuite("object store with Object Lock", store("objects", "locked"))

let count = 0
suite("object engine", () => ({
  layer: ObjectEngine.layer(smallObjects).pipe(Layer.provide(Layer.orDie(store(`engine-${count++}`)))),
  survives: true,
  runs: 8
}))

it("topics outlive their broker and its disk", () => survivesItsBroker(access(), "topics"))

it("so they do with Object Lock", () => survivesItsBroker({ ...access(), bucket: "locked" }, "topics"))

it("topics are taken over from a node that stands still or is killed", () => isTakenOver("s3", s3Settings(access(), "cluster")))
