/**
 * `backup verify` on a tar archive of the admin API, and on a backup in a bucket.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { BrokerProcess } from "../support/BrokerProcess.js"
import { adminOf, mqttAt } from "../support/Pipelines.js"
import { doubleAccess } from "../support/S3Topics.js"

const payload = "a payload that is easy to find"
const complete = { code: 0, stdout: expect.stringContaining("is complete") }
const failing = (text: string) => ({ code: 1, stderr: expect.stringContaining(text) })

let broker: BrokerProcess

beforeAll(async () => {
  broker = await BrokerProcess.start()
  await adminOf(broker).put("topics/kept", { mqttFilter: "kept/#" })
})
afterAll(() => broker?.remove())

it("accepts a whole archive, and finds a changed byte and a missing end", async () => {
  await (await mqttAt(broker.port)).send("kept/a", payload)
  const folder = mkdtempSync(join(tmpdir(), "effectmq-verify-"))
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const verify = (bytes: Buffer) => {
    writeFileSync(join(folder, "backup.tar"), bytes)
    return broker.command("backup", "verify", join(folder, "backup.tar"))
  }
  const archive = Buffer.from(await (await fetch(`${broker.adminUrl}/api/v1/backup`)).arrayBuffer())
  expect(await verify(archive)).toMatchObject(complete)
  expect(await verify(archive.subarray(0, archive.length >> 1))).toMatchObject(failing("it ends early"))
  archive[archive.indexOf(payload)] ^= 1
  expect(await verify(archive)).toMatchObject(failing("differs from what was backed up"))
})

it("accepts the newest backup in a bucket, and fails if there is none", async () => {
  const s3 = await S3Double.start()
  onTestFinished(() => s3.stop())
  const { bucket, ...access } = doubleAccess(s3)
  const settings = Object.entries(access).flatMap(([key, value]) => ["--set", `storage.s3.${key}=${value}`])
  const url = `s3://${bucket}/backups`
  expect(await broker.command("backup", "verify", url, ...settings)).toMatchObject(failing("there is no backup"))
  expect((await broker.command("backup", url, ...settings)).code).toBe(0)
  expect(await broker.command("backup", "verify", url, ...settings)).toMatchObject(complete)
})
