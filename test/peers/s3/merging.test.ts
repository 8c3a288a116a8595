/**
 * Merges of the object engine on MinIO.
 */
import { it, onTestFinished } from "vitest"
import { minioKeys, startMinio } from "./MinioServer.js"
import { survivesMerges } from "./mergingKills.js"

it("no acknowledged record is lost and no object leaks", { timeout: 240_000 }, async () => {
  const minio = await startMinio()
  onTestFinished(() => minio.stop())
  await minio.put("/tests")
  await survivesMerges({ endpoint: minio.endpoint, bucket: "tests", prefix: "m", credentials: { source: "keys", ...minioKeys } })
})
