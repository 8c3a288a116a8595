import { fileURLToPath } from "node:url"
import { load } from "@effectmq/server/ConfigFile"
import { startProblems } from "@effectmq/server/settings/StartProblems"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"

const fixture = (name: string) => fileURLToPath(new URL(`../../../packages/network/test/fixtures/${name}`, import.meta.url))

const problemsOf = (...flags: ReadonlyArray<string>) =>
  load({ flags, environment: { EFFECTMQ_DATA_DIR: fixture("absent") } }).pipe(
    Effect.flatMap(startProblems),
    Effect.provide(NodeFileSystem.layer),
    Effect.runPromise
  )

it("finds a key that does not belong to its certificate", async () => {
  const withKey = (name: string) =>
    problemsOf(`kafka.tls.certFile=${fixture("server.pem")}`, `kafka.tls.keyFile=${fixture(name)}`)
  expect(await withKey("server.key.pem")).toEqual([])
  expect(await withKey("server2.key.pem")).toEqual([expect.stringContaining("does not match the certificate")])
})

it("finds an address that this machine cannot listen on, unless the listener is off", async () => {
  // Link-local without an interface: no machine can.
  const host = ["mqtt.ws.host=fe80::1", "auth.allowAnonymous=true"]
  expect(await problemsOf(...host)).toEqual([expect.stringContaining("cannot listen there")])
  expect(await problemsOf(...host, "mqtt.ws.enabled=false")).toEqual([])
})

it("finds a new broker that would be open to everybody", async () => {
  expect(await problemsOf("mqtt.ws.host=fe80::1")).toContainEqual(expect.stringContaining("no authentication is configured"))
})

it("finds a data directory below a file", async () => {
  expect(await problemsOf(`data.dir=${fixture("server.pem")}/data`)).toEqual([expect.stringContaining("is not a directory")])
})
