import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer, type IncomingMessage } from "node:http"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { text as textOf } from "node:stream/consumers"
import type { ObjectStoreService } from "@effectmq/storage/ObjectStore"
import * as S3ObjectStore from "@effectmq/storage/objectStores/s3/S3ObjectStore"
import { credentialsProblem, keysOfFile } from "@effectmq/storage/objectStores/s3/S3Credentials"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished } from "vitest"
import { signed } from "../src/objectStores/s3/Signature.js"
import { objectStoreSuite, outcome } from "./ObjectStoreSuite.js"
import { S3Double, type S3Fault } from "./S3Double.js"
import { run } from "./Support.js"

const options = (): S3ObjectStore.S3ObjectStoreOptions => ({
  endpoint: double.endpoint,
  bucket: "bucket",
  prefix: "below",
  credentials: { source: "keys", accessKeyId: "key", secretAccessKey: "secret" },
  attemptsMax: 4,
  retryMs: 1
})

let double: S3Double
beforeAll(async () => {
  double = await S3Double.start()
})
afterAll(() => double.stop())
afterEach(() => {
  double.fault = () => undefined
})

objectStoreSuite(
  "object store in S3",
  Layer.suspend(() => S3ObjectStore.layer(options()))
)

describe("an object store in S3", () => {
  const scope = Effect.runSync(Scope.make())
  const open = (changes: Partial<S3ObjectStore.S3ObjectStoreOptions> = {}): Promise<ObjectStoreService> =>
    run(S3ObjectStore.make({ ...options(), ...changes }).pipe(Scope.provide(scope), Effect.provide(NodeDisk.layer)))
  afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

  /** Fails the nth request from now on, and only that. */
  const failNth = (nth: number, fault: S3Fault) => {
    let count = 0
    double.fault = () => (++count === nth ? fault : undefined)
  }

  it("signs as Amazon's own examples do", () => {
    const keys = { accessKeyId: "AKIAIOSFODNN7EXAMPLE", secretAccessKey: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY" }
    const host = "examplebucket.s3.amazonaws.com"
    const plain = { method: "GET", host, path: "/test.txt", query: {}, headers: { range: "bytes=0-9" }, body: undefined }
    const sign = (request: Parameters<typeof signed>[0]) =>
      signed(request, keys, "us-east-1", Date.UTC(2013, 4, 24))["authorization"]?.split("Signature=")[1]
    expect(sign(plain)).toBe("f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41")
    const list = { ...plain, path: "/", query: { "max-keys": "2", prefix: "J" }, headers: {} }
    expect(sign(list)).toBe("34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7")
  })

  it("gets over each fault of each call, and puts nothing twice", async () => {
    const store = await open()
    const faults: ReadonlyArray<S3Fault> = ["slow", "error", "cut", "lost", "gone", "expired"]
    for (const fault of faults) {
      const key = `sweep/${fault}`
      failNth(1, fault)
      const first = await run(store.put(key, Buffer.from("first"), "absent"))
      failNth(1, fault)
      const second = await run(store.put(key, Buffer.from("second"), { version: first }))
      failNth(1, fault)
      expect(await run(store.get(key))).toMatchObject({ bytes: Buffer.from("second"), version: second })
      failNth(1, fault)
      expect((await run(store.get(key, { start: 1, end: 4 }))).bytes.toString()).toBe("eco")
      failNth(1, fault)
      expect(await run(store.head(key))).toMatchObject({ version: second })
      failNth(1, fault)
      expect((await run(store.list("sweep/"))).objects.map((one) => one.key)).toEqual([key])
      failNth(1, fault)
      await run(store.deleteMany([key]))
      expect(await outcome(store.head(key))).toBe("absent")
    }
  })

  it("gets over each fault of an upload in parts, and leaves no parts where it gives up", async () => {
    const store = await open()
    const bytes = Buffer.alloc(17 * 1024 * 1024, "parts")
    const source = { sizeBytes: bytes.length, read: (start: number, end: number) => Effect.succeed(bytes.subarray(start, end)) }
    for (const [nth, fault] of [
      [1, "slow"],
      [3, "lost"],
      [5, "lost"],
      [5, "cut"]
    ] as const) {
      failNth(nth, fault)
      await run(store.putLarge(`large/${nth}-${fault}`, source))
      expect((await run(store.get(`large/${nth}-${fault}`))).bytes.equals(bytes)).toBe(true)
    }
    double.fault = (method, url) => (method === "PUT" && url.includes("partNumber=2") ? "error" : undefined)
    expect(await outcome(store.putLarge("large/given-up", source))).toBe("unreachable")
    expect(double.requests.at(-1)).toMatch(/^DELETE .*given-up\?uploadId=/)
  })

  it("says what lasts: throttled, unreachable, refused; and that a rival was faster", async () => {
    const store = await open()
    double.fault = () => "slow"
    expect(await outcome(store.get("any"))).toBe("throttled")
    double.fault = () => "gone"
    expect(await outcome(store.get("any"))).toBe("unreachable")
    double.fault = () => undefined
    await run(store.put("rival", Buffer.from("theirs")))
    failNth(1, "error")
    expect(await outcome(store.put("rival", Buffer.from("ours"), "absent"))).toBe("conflict")
    const stranger = await open({ credentials: { source: "keys", accessKeyId: "stranger", secretAccessKey: "x" } })
    expect(await outcome(stranger.get("any"))).toBe("refused")
  })

  it("lists on after a page that is empty and not the last", async () => {
    const store = await open()
    await run(store.put("paged/one", Buffer.from("x")))
    double.fault = (_, url) => (url.includes("continuation-token=on") ? undefined : "empty")
    expect(await run(store.list("paged/"))).toMatchObject({ objects: [{ key: "paged/one" }], next: undefined })
  })

  it("does not take the 404 of a proxy for an object that is absent", async () => {
    const store = await open()
    double.fault = () => "unrouted"
    expect(await outcome(store.get("any"))).toBe("unreachable")
  })

  it("takes keys from the service of the machine where that was chosen, and renews them", async () => {
    const asked: Array<string> = []
    const service = createServer((request, response) => {
      asked.push(`${request.method} ${request.url} ${request.headers["x-aws-ec2-metadata-token"] ?? ""}`.trim())
      const keys = { AccessKeyId: "key", SecretAccessKey: "secret", Token: "session", Expiration: "2100-01-01T00:00:00Z" }
      const isKeys = request.url?.endsWith("/broker")
      response.end(request.method === "PUT" ? "token" : isKeys ? JSON.stringify(keys) : "broker")
    })
    await new Promise<void>((resolve) => service.listen(0, "127.0.0.1", resolve))
    try {
      const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}`
      const store = await open({ credentials: { source: "instance", url } })
      expect(asked).toEqual([])
      await run(store.put("with-role", Buffer.from("x")))
      await run(store.get("with-role"))
      const folder = "/latest/meta-data/iam/security-credentials/"
      expect(asked).toEqual(["PUT /latest/api/token", `GET ${folder} token`, `GET ${folder}broker token`])
      failNth(1, "expired")
      await run(store.get("with-role"))
      expect(asked).toHaveLength(6)
    } finally {
      service.closeAllConnections()
      await new Promise((resolve) => service.close(resolve))
    }
  })

  /** A service on loopback that issues keys, and a file for its token. */
  const issuer = async (answer: (request: IncomingMessage, body: string) => readonly [status: number, text: string]) => {
    const service = createServer(async (request, response) => {
      const [status, text] = answer(request, await textOf(request))
      response.writeHead(status).end(text)
    })
    await new Promise<void>((resolve) => service.listen(0, "127.0.0.1", resolve))
    const folder = mkdtempSync(join(tmpdir(), "effectmq-token-"))
    onTestFinished(() => {
      service.close().closeAllConnections()
      rmSync(folder, { recursive: true })
    })
    return { url: `http://127.0.0.1:${(service.address() as AddressInfo).port}/SECRET`, tokenPath: join(folder, "token") }
  }
  const failureOf = async (store: ObjectStoreService) => (await run(Effect.flip(store.get("with-role")))).message

  it("takes keys from a container's agent, with the token that the file has at each renewal", async () => {
    const asked: Array<unknown> = []
    const keys = { AccessKeyId: "key", SecretAccessKey: "secret", Token: "session", Expiration: "2100-01-01T00:00:00Z" }
    const { tokenPath, url } = await issuer(({ headers }) => {
      asked.push(headers.authorization)
      return [200, headers.authorization === "cut" ? '{"SecretAccessKey":SECRET' : JSON.stringify(keys)]
    })
    const store = await open({ credentials: { source: "container", url, token: "unused", tokenPath } })
    expect(await failureOf(store)).toContain("is missing or empty")
    writeFileSync(tokenPath, "first\n")
    await run(store.put("with-role", Buffer.from("x")))
    await run(store.get("with-role"))
    writeFileSync(tokenPath, "second")
    failNth(1, "expired")
    await run(store.get("with-role"))
    expect(asked).toEqual(["first", "second"])
    const broken = await open({ credentials: { source: "container", url, token: "cut" } })
    expect(await failureOf(broken)).toBe("GET below/with-role: the answer for the container is not valid JSON")
  })

  it("exchanges a web identity token for keys, and reports a refusal without the token", async () => {
    const asked: Array<Record<string, string>> = []
    const keys = "<AccessKeyId>key</AccessKeyId><SecretAccessKey>secret</SecretAccessKey><SessionToken>session</SessionToken>"
    const { tokenPath, url } = await issuer((_, body) => {
      const form = Object.fromEntries(new URLSearchParams(body))
      if (form["WebIdentityToken"] === "SECRET") return [400, "<Code>InvalidIdentityToken</Code><Message>SECRET</Message>"]
      asked.push(form)
      return [200, `<Credentials>${keys}<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials>`]
    })
    const store = await open({ credentials: { source: "web-identity", url, tokenPath, roleArn: "arn:aws:iam::1:role/a+b" } })
    writeFileSync(tokenPath, "SECRET")
    expect(await failureOf(store)).toMatch(/POST http:\/\/127.0.0.1:\d+ answered with status 400, InvalidIdentityToken$/)
    writeFileSync(tokenPath, "first")
    await run(store.put("with-role", Buffer.from("x")))
    await run(store.get("with-role"))
    writeFileSync(tokenPath, "second")
    failNth(1, "expired")
    await run(store.get("with-role"))
    const request = { Action: "AssumeRoleWithWebIdentity", Version: "2011-06-15", RoleArn: "arn:aws:iam::1:role/a+b" }
    expect(asked).toEqual(
      ["first", "second"].map((WebIdentityToken) => ({ ...request, RoleSessionName: "effectmq", WebIdentityToken }))
    )
  })

  it("refuses an address that would send a token over a network without TLS", () => {
    const problemsOf = (url: string) => [
      credentialsProblem({ source: "container", url }),
      credentialsProblem({ source: "web-identity", url, tokenPath: "/token", roleArn: "role" })
    ]
    for (const url of ["http://keys.invalid/", "no address"])
      expect(problemsOf(url).join()).toMatch(/must use https.*must use https/)
    for (const url of ["https://keys.invalid/", "http://127.0.0.1:1/"]) expect(problemsOf(url)).toEqual([undefined, undefined])
  })

  it("reads the files of Amazon's tools", () => {
    const text =
      "[default]\naws_access_key_id = A\naws_secret_access_key=B\n\n[profile mq]\naws_access_key_id=C\naws_secret_access_key = D=\naws_session_token=E"
    expect(keysOfFile(text, "default")).toEqual({ accessKeyId: "A", secretAccessKey: "B", sessionToken: undefined })
    expect(keysOfFile(text, "mq")).toEqual({ accessKeyId: "C", secretAccessKey: "D=", sessionToken: "E" })
    expect(keysOfFile(text, "other")).toBeUndefined()
  })
})
