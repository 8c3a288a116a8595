import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import { KeyRing, type PlainFetch, type S3Credentials } from "@effectmq/storage/objectStores/s3/S3Credentials"
import { expect, it, onTestFinished } from "vitest"

const hourMs = 3_600_000

const world = (credentials: S3Credentials = { source: "instance", url: "http://127.0.0.1" }) => {
  const state = { nowMs: 0, calls: 0, failures: 0, service: async () => "first" }
  const fetch: PlainFetch = async () => {
    state.calls++
    return JSON.stringify({
      AccessKeyId: await state.service(),
      SecretAccessKey: "s",
      Expiration: new Date(state.nowMs + hourMs)
    })
  }
  const ring = new KeyRing(
    credentials,
    NodeDisk.make,
    fetch,
    () => state.nowMs,
    () => state.failures++
  )
  return { state, ring, key: async () => (await ring.keys()).accessKeyId }
}

it("uses keys until they expire while the service fails, and does not ask it for every request", async () => {
  const { key, ring, state } = world()
  await key()
  Object.assign(state, { nowMs: hourMs - 60_000, calls: 0, service: () => Promise.reject(new Error("down")) })
  for (let count = 0; count < 20; count++) expect(await key()).toBe("first")
  expect(state).toMatchObject({ calls: 1, failures: 1 })
  ring.forget()
  expect(await key()).toBe("first")
  state.nowMs = hourMs
  await expect(key()).rejects.toThrow("down")
  state.service = async () => "second"
  expect(await key()).toBe("second")
})

it("does not wait for a service that hangs, and takes its keys when they come", async () => {
  const { key, state } = world()
  await key()
  let answer = (_: string) => {}
  const late = new Promise<string>((resolve) => {
    answer = resolve
  })
  Object.assign(state, { nowMs: hourMs - 60_000, service: () => late })
  expect(await key()).toBe("first")
  answer("second")
  await expect.poll(key).toBe("second")
})

it("keeps the keys of a file that is being rewritten", async () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-keys-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const path = join(folder, "credentials")
  const { key, state } = world({ source: "file", path })
  const after = (id: string, secret: string) => {
    writeFileSync(path, `[default]\naws_access_key_id=${id}\naws_secret_access_key=${secret}`)
    state.nowMs += hourMs
    return key()
  }
  expect([await after("a", "s"), await after("b", ""), await after("b", "s")]).toEqual(["a", "a", "b"])
})
