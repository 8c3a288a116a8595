/**
 * The credentials of a Parquet connector. The inherited variables of AWS are cleared, and every service for roles is on loopback.
 */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest"
import { S3Double } from "../../packages/storage/test/S3Double.js"
import { webhookServer } from "../support/Pipelines.js"
import { doubleAccess } from "../support/S3Topics.js"
import { type Sender, startSender } from "../support/SinkSuite.js"

let sender: Sender

beforeAll(async () => {
  sender = await startSender()
})
afterAll(() => sender?.stop())

const setUp = async () => {
  const s3 = await S3Double.start()
  s3.sessionToken = "first-TOKEN"
  const roles = await webhookServer(() => [
    200,
    JSON.stringify({ AccessKeyId: "key", SecretAccessKey: "secret", Token: s3.sessionToken })
  ])
  for (const name of Object.keys(process.env)) if (name.startsWith("AWS_")) vi.stubEnv(name, "")
  for (const name of ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_ENDPOINT_URL_STS", "AWS_EC2_METADATA_SERVICE_ENDPOINT"])
    vi.stubEnv(name, `http://${roles.host}`)
  onTestFinished(() => {
    vi.unstubAllEnvs()
    return s3.stop()
  })
  const optionsWith = (login: object) => ({
    type: "parquet",
    flushSeconds: 1,
    s3: { endpoint: s3.endpoint, bucket: "bucket", accessKeyId: "", secretAccessKey: "", ...login }
  })
  return { optionsWith, roles, s3 }
}

it("sends a session token, never shows it, and reports the store's reason and the lag while it is refused", async () => {
  const { optionsWith, roles, s3 } = await setUp()
  await sender.connect("token", optionsWith({ ...doubleAccess(s3), sessionToken: "other-TOKEN" }), [{ value: "a" }])
  const status = await sender.admin.status("connectors/token", ({ problem }) => problem !== undefined)
  expect(status).toMatchObject({ lag: 1, problem: expect.stringContaining("ExpiredToken, *** has expired") })
  expect((await sender.admin.ask("GET", "connectors/token")).text + sender.publicText("token")).not.toContain("TOKEN")
  s3.sessionToken = "other-TOKEN"
  await sender.admin.status("connectors/token", ({ sent }) => sent === 1)
  expect(roles.taken).toEqual([])
})

it("uses the node's role, and renews its keys", async () => {
  const { optionsWith, roles, s3 } = await setUp()
  s3.fault = (_, url) => {
    if (url.endsWith(".parquet")) s3.sessionToken = "second-TOKEN"
    return undefined
  }
  await sender.connect("role", optionsWith({ usesNodeIdentity: true }), [{ value: "a" }])
  await sender.admin.status("connectors/role", ({ sent }) => sent === 1)
  expect(roles.taken.length).toBeGreaterThan(1)
})

it("refuses a connector without credentials, with two kinds, or with an identity that the node lacks", async () => {
  const { optionsWith, s3 } = await setUp()
  const refusalOf = async (login: object) => (await sender.admin.ask("PUT", "connectors/bad", optionsWith(login))).body.message
  expect(await refusalOf({ accessKeyId: undefined })).toContain("accessKeyId")
  expect(await refusalOf({ ...doubleAccess(s3), usesNodeIdentity: true })).toContain("not both")
  vi.stubEnv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")
  expect(await refusalOf({ usesNodeIdentity: true })).toContain("this node has no AWS identity")
})
