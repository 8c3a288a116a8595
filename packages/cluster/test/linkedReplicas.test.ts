/**
 * An owner and one other replica, on a link that the test controls.
 */
import { acceptOwner } from "@effectmq/journal/replica/acceptOwner"
import { Owner, type OwnerOptions } from "@effectmq/journal/owner/Owner"
import { Replica } from "@effectmq/journal/replica/Replica"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import * as MemoryEngine from "@effectmq/storage/MemoryEngine"
import type { ShardEngineService } from "@effectmq/storage/ShardEngine"
import { run, start } from "@effectmq/testing/engines/EngineHarness"
import { expect, it, onTestFinished, vi } from "vitest"
import { LocalLink } from "../src/links/LocalLink.js"

/** Time passes only when the test advances it. */
const until = async (holds: () => boolean) => {
  while (!holds()) await new Promise(setImmediate)
}

const startReplica = async () => {
  const { close, engine } = await start(MemoryEngine.layer())
  const replica = new Replica({ engines: [engine], logEngine: engine, volatileEngines: [], run, warn: () => {} })
  onTestFinished(() => replica.close().then(close))
  return replica
}

const startGroup = async () => {
  const [own, other] = [await startReplica(), await startReplica()]
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "Date", "performance"] })
  onTestFinished(() => void vi.useRealTimers())
  const link = new LocalLink(2)
  const connect: OwnerOptions["connect"] = async (_, acceptor) => {
    if (link.handler !== undefined) throw new Error("the network is cut")
    link.other.handler = acceptOwner({ replicaFor: async () => other, canOwn: () => true, isPast: () => false }, link.other)
    link.handler = acceptor(link)
  }
  await own.found(1)
  const owner = new Owner({ nodeId: 1, groupId: 1, epoch: 2, replicas: [1, 2], replica: own, connect, changed: () => {} })
  onTestFinished(() => owner.close())
  await until(() => owner.isOpen)
  return { link, other, own, owner }
}

it("an idle owner that reaches no majority applies no retention, which may have been raised meanwhile", async () => {
  const { link, own, owner } = await startGroup()
  const engine = owner.engines[0] as ShardEngineService
  const options = { durability: "fsync", cleanup: "delete", retentionMs: 60_000 } as const
  const shard = await run(engine.open({ tenant: "t", topic: "orders", partition: 0 }, options))
  const builder = new RecordBatchBuilder()
  builder.append(Date.now(), "key", Buffer.from("value"))
  await new Promise((resolve) => shard.append(builder.finish(), resolve))

  link.close("the network is cut")
  await until(() => !owner.progressOf(2).isInSync)
  await vi.advanceTimersByTimeAsync(61_000)
  await own.exclusively(undefined, () => run(engine.clean))
  expect([owner.failure, shard.startOffset(), shard.endOffset()]).toEqual([undefined, 0, 1])
})

it("a handover gives up on a successor whose disk hangs", async () => {
  const { other, owner } = await startGroup()
  let resume = () => {}
  const hanging = new Promise<void>((resolve) => (resume = resolve))
  void other.exclusively(undefined, () => hanging)
  let problem: string | undefined
  owner.sendVolatile(2).catch(({ message }) => (problem = message))
  await vi.advanceTimersByTimeAsync(4_000)
  const early = problem
  await vi.advanceTimersByTimeAsync(4_000)
  resume()
  expect([early, problem]).toEqual([undefined, 'the replica did not answer "have"'])
})
