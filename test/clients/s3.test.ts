/**
 * Topics in S3 and the storage below them: over a double, and over a real server, Ceph's, in `npm run test:full`.
 */
import * as ObjectEngine from "@effectmq/storage/ObjectEngine"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import * as Layer from "effect/Layer"
import { afterAll, beforeAll, describe, it } from "vitest"
import { suite } from "@effectmq/testing/EngineSuite"
import { smallObjects } from "../../packages/storage/test/ObjectSupport.js"
import { objectStoreSuite } from "../../packages/storage/test/ObjectStoreSuite.js"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { CephServer, cephTools } from "../support/CephServer.js"
import { isFull } from "../support/Full.js"
import { isTakenOver } from "../support/StoreTakeover.js"
import { doubleAccess, s3Settings, survivesItsBroker } from "../support/S3Topics.js"
import { needs } from "../support/Tool.js"

describe("topics in S3", () => {
  let server: S3Double
  beforeAll(async () => {
    server = await S3Double.start()
  })
  afterAll(() => server?.stop())

  it("outlive their broker and its disk", async () => {
    await survivesItsBroker(doubleAccess(server), "brokers/one", (isAway) => {
      server.fault = () => (isAway ? "gone" : undefined)
    })
  })

  it("are taken over from a node that stands still or is killed", { timeout: 120_000 }, () =>
    isTakenOver("s3", s3Settings(doubleAccess(server), "cluster"))
  )
})

describe.runIf(isFull && needs("S3 on Ceph", ...cephTools))("S3 on Ceph", () => {
  let server: CephServer
  beforeAll(async () => {
    server = await CephServer.start()
    await server.makeBucket("tests")
  }, 120_000)
  afterAll(() => server?.stop())

  const store = (prefix: string) =>
    Layer.suspend(() => {
      const { endpoint, accessKeyId, secretAccessKey } = server
      return S3ObjectStore.layer({
        endpoint,
        bucket: "tests",
        prefix,
        credentials: { source: "keys", accessKeyId, secretAccessKey }
      })
    })

  objectStoreSuite("object store", store("objects"))

  it("topics outlive their broker and its disk", { timeout: 180_000 }, async () => {
    const { endpoint, accessKeyId, secretAccessKey } = server
    await survivesItsBroker({ endpoint, bucket: "tests", accessKeyId, secretAccessKey }, "topics")
  })

  it("topics are taken over from a node that stands still or is killed", { timeout: 120_000 }, () => {
    const { endpoint, accessKeyId, secretAccessKey } = server
    return isTakenOver("s3", s3Settings({ endpoint, bucket: "tests", accessKeyId, secretAccessKey }, "cluster"))
  })

  let count = 0
  suite("object engine", () => ({
    layer: ObjectEngine.layer(smallObjects).pipe(Layer.provide(Layer.orDie(store(`engine-${count++}`)))),
    survives: true,
    runs: 8
  }))
})
