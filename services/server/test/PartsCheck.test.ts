/**
 * Clusters in which some nodes replace the logins, and others do not.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { type AddressInfo, createServer } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { recordsOf } from "@effectmq/metadata/core/cluster/admission"
import { Metadata } from "@effectmq/metadata/Metadata"
import { resolve } from "@effectmq/schemas/config/Settings"
import { replacedParts } from "@effectmq/schemas/metadata/NodeAdmission"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as ManagedRuntime from "effect/ManagedRuntime"
import * as Result from "effect/Result"
import { expect, it, onTestFinished } from "vitest"
import * as Server from "../src/Server.js"
import { passwords } from "../src/security/passwords.js"

const freePort = () =>
  new Promise<number>((done) => {
    const server = createServer().listen(0, "127.0.0.1", () => {
      const { port } = server.address() as AddressInfo
      server.close(() => done(port))
    })
  })

const makeCluster = async () => {
  const root = mkdtempSync(join(tmpdir(), "effectmq-parts-"))
  const ports = await Promise.all([1, 2, 3].map(freePort))
  const stopsByNode = new Map<number, () => Promise<void>>()
  onTestFinished(async () => {
    await Promise.all(stopsByNode.values().map((stop) => stop()))
    rmSync(root, { recursive: true })
  })
  /** Starts or restarts a node. `recorded` lists the nodes with recorded parts. */
  return async (nodeId: number, logins: "own" | "built-in", ...more: ReadonlyArray<string>) => {
    await stopsByNode.get(nodeId)?.()
    const flags = [
      `node.id=${nodeId}`,
      `data.dir=${join(root, String(nodeId))}`,
      `cluster.nodes=${ports.map((port, at) => `${at + 1}@127.0.0.1:${port}`)}`,
      `cluster.rpc.port=${ports[nodeId - 1]}`,
      "cluster.groupsPerNode=1",
      ...more
    ]
    const settings = ServerSettings.make(Result.getOrThrow(resolve({ flags })))
    const server = Server.node(settings, logins === "own" ? passwords(() => false) : Layer.empty, [])
    const node = ManagedRuntime.make(Layer.provide(server, Logger.layer([])))
    stopsByNode.set(nodeId, () => node.dispose())
    const metadata = await node.runPromise(Metadata)
    return {
      recorded: () => [...recordsOf(metadata.image(), replacedParts).keys()],
      setForCluster: (key: string, value: boolean) =>
        node.runPromise(
          Effect.gen(function* () {
            yield* (yield* Controller).submit({ _tag: "SetConfig", ...(yield* stamp), key, value })
          })
        )
    }
  }
}

const refusal = /node \d replaces Authenticator.*cluster\.allowMissingParts=true/

it("a founder without the parts of the others does not start", { timeout: 60_000 }, async () => {
  const start = await makeCluster()
  await Promise.all([expect(start(1, "built-in")).rejects.toThrow(refusal), start(2, "own"), start(3, "own")])
})

it("a restart adds parts, and removes them only on purpose", { timeout: 60_000 }, async () => {
  const start = await makeCluster()
  const [, , { recorded, setForCluster }] = await Promise.all([start(1, "built-in"), start(2, "built-in"), start(3, "built-in")])
  await start(1, "own")
  await start(2, "own")
  await expect.poll(recorded).toEqual([1, 2])
  await expect(start(1, "built-in")).rejects.toThrow(refusal)
  // An earlier removal of parts has left this behind.
  await setForCluster("cluster.allowMissingParts", false)
  await start(1, "built-in", "cluster.allowMissingParts=true")
  await expect.poll(recorded).toEqual([2])
  // Its own record does not hold the last node back.
  await start(2, "built-in")
  await expect.poll(recorded).toEqual([])
})
