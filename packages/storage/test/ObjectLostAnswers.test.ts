/** A manifest whose answer is lost may be the stored one, and other nodes sweep by it. On simulated time. */
import { expect, it } from "vitest"
import { ObjectWorld, quickMerges } from "./ObjectWorld.js"
import { append, plainOptions, readAll } from "./Support.js"

const changes = [
  { change: "a merge into a shared object", valueBytes: 100, compacts: false },
  { change: "a merge into a segment", valueBytes: 1500, compacts: false },
  { change: "a compaction of segments", valueBytes: 1500, compacts: true }
] as const

const cases = changes.flatMap((change) =>
  (["lost", "late", "error"] as const).flatMap((fault) =>
    (["recovers", "crashes", "has its log sealed"] as const).map((fate) => ({ ...change, fault, fate }))
  )
)

it.each(cases)("keeps inherited records if the manifest of $change meets $fault, and the owner $fate", (plan) => {
  const objects = new ObjectWorld()
  const { world } = objects
  const sweptMs = 2 * quickMerges.sweepIntervalMs
  return world.run(async () => {
    const former = await objects.start()
    await former.run(async () => {
      const written = await former.open("t")
      for (const key of ["a", "b"]) await append(written, [{ key, value: `<${key}>`.padEnd(plan.valueBytes) }])
    })
    if (plan.compacts) await world.sleep(5000)
    former.process.kill()

    const [owner, sweeper] = [await objects.start({ cacheBytes: 1 }), await objects.start()]
    await owner.run(() => owner.open("other"))
    const shard = await owner.run(() =>
      owner.open("t", plan.compacts ? { ...plainOptions, cleanup: "compact", segmentMs: 1 } : plainOptions)
    )
    let manifestCount = 0
    objects.treat = ({ key, verb }) => {
      if (verb !== "put" || !key.startsWith("manifests/default/t/")) return undefined
      return ++manifestCount === 1 ? plan.fault : "error"
    }
    await world.sleep(sweptMs)
    expect(manifestCount).toBeGreaterThan(1)
    if (plan.fate === "crashes") owner.process.kill()
    if (plan.fate === "has its log sealed") {
      const third = await owner.run(() => owner.open("third"))
      await sweeper.run(() => sweeper.open("other"))
      await owner.run(() => append(third, [{ key: "k", value: "finds the seal" }]))
    }
    objects.treat = () => undefined
    if (plan.fate !== "crashes") expect(await owner.run(() => readAll(shard))).toHaveLength(2)
    await world.sleep(sweptMs)
    owner.process.kill()

    expect(await sweeper.run(async () => readAll(await sweeper.open("t")))).toHaveLength(2)
    // A log stays as long as any manifest names it.
    await sweeper.run(() => sweeper.open("other"))
    await world.sleep(2 * sweptMs)
    expect(objects.holding("<a>")).toHaveLength(1)
  })
})
