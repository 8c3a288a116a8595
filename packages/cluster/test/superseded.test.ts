import { acceptOwner } from "@effectmq/journal/replica/acceptOwner"
import { Owner, type OwnerOptions } from "@effectmq/journal/owner/Owner"
import { Replica } from "@effectmq/journal/replica/Replica"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import { ShardEngine } from "@effectmq/storage/ShardEngine"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { LocalLink } from "../src/links/LocalLink.js"

const connect: OwnerOptions["connect"] = async (nodeId, acceptor) => {
  const link = new LocalLink(nodeId)
  link.other.handler = acceptOwner({ replicaFor: async () => undefined, canOwn: () => true, isPast: () => true }, link.other)
  link.handler = acceptor(link)
}

it("an owner with old metadata gives up when a replica knows of a later epoch", () =>
  Effect.flatMap(ShardEngine, (engine) =>
    Effect.promise(async () => {
      const replica = new Replica({
        engines: [engine],
        logEngine: engine,
        volatileEngines: [],
        run: Effect.runPromise,
        warn: expect.fail
      })
      await replica.found(1)
      const owner = new Owner({ nodeId: 1, groupId: 1, epoch: 2, replicas: [1, 2, 3], replica, connect, changed: () => {} })
      await vi.waitUntil(() => owner.failure !== undefined, { timeout: 10_000 })
      expect(owner.failure?.reason).toBe("not-owner")
      await replica.close()
    })
  ).pipe(Effect.provide(MemoryEngine.layer()), Effect.runPromise))
