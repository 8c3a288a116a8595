import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as PrometheusMeters from "@effectmq/metrics/PrometheusMeters"
import { RaftNode } from "@effectmq/raft/RaftNode"
import * as SqliteRaftStore from "@effectmq/raft/SqliteRaftStore"
import { version } from "@effectmq/schemas/Version"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { expect, it, onTestFinished, vi } from "vitest"
import { Controller } from "../src/Controller.js"
import { userOf } from "../src/core/image/Image.js"
import { Metadata } from "../src/Metadata.js"
import * as MetadataStore from "../src/MetadataStore.js"
import { eraseDeletedTenants, erasureDelayMs } from "../src/replication/eraseDeletedTenants.js"
import { command } from "./commands.js"

it.each(["before", "after"])(
  "erases a tenant from the Raft store that was deleted %s the start, and keeps the rest",
  async (when) => {
    const folder = mkdtempSync(join(tmpdir(), "effectmq-erasure-"))
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
    const isStored = (text: string) => readdirSync(folder).some((name) => readFileSync(join(folder, name)).includes(text))
    const node = MetadataStore.layer({ node: { nodeId: 1, name: "n", version, addresses: [], roles: ["meta", "broker"] } }).pipe(
      Layer.provide([SqliteRaftStore.layer({ filename: join(folder, "raft.sqlite") }), PrometheusMeters.layerMemory])
    )
    const addUser = (tenant: string, name: string) =>
      Effect.flatMap(Controller, ({ submit }) => submit(command("PutUser", { tenant, name, superuser: false })))

    await Effect.gen(function* () {
      const [metadata, raft, { submit }, clock] = [yield* Metadata, yield* RaftNode, yield* Controller, yield* TestClock.make()]
      yield* submit(command("CreateTenant", { tenant: "acme", quota: {} }))
      yield* addUser("acme", "in-the-snapshot")
      yield* raft.takeSnapshot
      yield* addUser("acme", "in-the-log")
      yield* addUser("default", "stays")
      const deletion = submit(command("DeleteTenant", { tenant: "acme", withEverything: true }))
      if (when === "before") yield* deletion
      yield* Effect.provideService(eraseDeletedTenants(metadata, raft), Clock.Clock, clock)
      if (when === "after") yield* deletion
      expect(["in-the-snapshot", "in-the-log"].map(isStored)).toEqual([true, true])
      yield* clock.adjust(erasureDelayMs)
      yield* Effect.promise(() =>
        vi.waitFor(() => expect(["in-the-snapshot", "in-the-log", "acme"].filter(isStored)).toEqual([]), 10_000)
      )
      yield* addUser("default", "later")
    }).pipe(Effect.scoped, Effect.provide(node), Effect.runPromise)

    const image = await Effect.flatMap(Metadata, ({ sync }) => sync).pipe(Effect.provide(node), Effect.runPromise)
    expect(["stays", "later"].map((name) => userOf(image, "default", name)?.name)).toEqual(["stays", "later"])
  }
)
