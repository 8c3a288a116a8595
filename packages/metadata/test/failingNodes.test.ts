import type { HealthReport } from "@effectmq/schemas/rpc/MetadataRpcs"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { NodeFailure } from "@effectmq/schemas/metadata/NodeAdmission"
import { compatibilityLevel, compatibilityLevelName, previousLevel } from "@effectmq/schemas/metadata/CompatibilityLevel"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { isOnProbation } from "../src/core/cluster/probation.js"
import { apply } from "../src/core/image/apply.js"
import { emptyImage, type Image } from "../src/core/image/Image.js"
import { changed, implicitGroup } from "../src/core/placement/Groups.js"
import { Probations } from "../src/fencing/Probations.js"
import { FailureDetector } from "../src/liveness/FailureDetector.js"

const nodeIds = [1, 2, 3]
const after = (image: Image, ...events: ReadonlyArray<MetadataEvent>) =>
  events.reduce((now, event) => apply(now, event, now.version + 1), image)
const cluster = after(
  emptyImage,
  { _tag: "TenantCreated", tenant: "default", quota: {}, createdAtMs: 0 },
  ...nodeIds.map(
    (nodeId) =>
      ({ _tag: "NodeRegistered", nodeId, name: "n", version: "1", addresses: [], roles: ["broker"], registeredAtMs: 0 }) as const
  ),
  ...nodeIds.map((nodeId) => ({ _tag: "GroupPut", ...changed(implicitGroup(nodeId), { copies: 3, replicas: nodeIds }) }) as const)
)

describe("the failure detector", () => {
  const commits = (groupId: number, commitMs: number, stalledMs = 0): HealthReport => ({
    commitMs,
    slowest: { groupId, stalledMs }
  })
  const failing: HealthReport = { links: "failing", unreached: [2, 3] }
  const sound: HealthReport = { links: "sound" }

  const detect = (durationMs: number, reports: ReadonlyArray<HealthReport | undefined>, image = cluster) => {
    const detector = new FailureDetector()
    for (let nowMs = 0; nowMs <= durationMs; nowMs += 250) {
      for (const [at, report] of reports.entries()) if (report !== undefined) detector.reported(at + 1, report, nowMs)
      detector.look(image, nowMs, () => 2_000)
    }
    return detector
  }

  it.each<[string, number, ReadonlyArray<HealthReport | undefined>, string | undefined]>([
    ["a slow node hands over", 11_000, [commits(1, 300), commits(2, 3), {}], "commits"],
    ["a slow disk counts earlier", 11_000, [{ ...commits(1, 80), storeMs: 80 }, commits(2, 3), {}], "commits"],
    ["a distant node has not failed", 60_000, [{ ...commits(1, 80), storeMs: 2 }, commits(2, 3), {}], undefined],
    ["a short slowness is ignored", 8_000, [commits(1, 300), commits(2, 3), {}], undefined],
    ["all nodes are slow", 60_000, [commits(1, 900), commits(2, 800), commits(3, 700)], undefined],
    ["its followers are slow", 60_000, [commits(1, 3_000, 3_000), { storeMs: 3_000 }, {}], undefined],
    ["a follower is silent", 60_000, [commits(1, 3_000, 3_000), undefined, {}], undefined],
    ["a stalled node is fenced", 1_000, [commits(1, 3_000, 3_000), {}, {}], "commits, fenced"],
    ["a node with bad links is fenced", 1_000, [failing, sound, sound], "links, fenced"],
    ["all links are bad", 60_000, [failing, failing, failing], undefined],
    ["the others have not probed yet", 60_000, [failing, { links: "unknown" }, {}], undefined]
  ])("%s", (_, durationMs, reports, expected) => {
    const detector = detect(durationMs, reports)
    const found = nodeIds.map((nodeId) => detector.findingOf(nodeId))
    expect(found.map((one) => one && `${one.cause}${one.needsFence ? ", fenced" : ""}`)).toEqual([expected, undefined, undefined])
  })

  it("finds a node on probation unfit if its disk stays slow, and not after one slow sync", () => {
    const value = JSON.stringify({ cause: "commits", reason: "", isOnProbation: true, probationCount: 1 })
    const image = after(cluster, {
      _tag: "DefinitionPut",
      tenant: "default",
      kind: "failed-nodes",
      name: "1",
      revision: 1,
      value
    })
    const isUnfit = (durationMs: number, storeMs: number) =>
      detect(durationMs, [{ storeMs }, commits(2, 3), {}], image).isUnfit(1)
    expect([isUnfit(1_500, 500), isUnfit(4_000, 80), isUnfit(60_000, 30)]).toEqual([false, true, false])
  })

  it("keeps a node with bad links fenced, unless the cluster needs it", () => {
    const fence = (image: Image, nodeId: number) => after(image, { _tag: "NodeFenced", nodeId, fencedAtMs: 1 })
    const stays = (own: HealthReport, image: Image) => detect(0, [own, {}, {}], image).mustStayFenced(image, 1, "links", 2_000)
    const fenced = fence(cluster, 1)
    expect([stays(failing, fenced), stays(sound, fenced), stays(failing, fence(fenced, 2))]).toEqual([true, false, false])
  })
})

describe("a probation", () => {
  const leader = (first = cluster) => {
    let [image, nowMs] = [first, 0]
    const probations = new Probations(({ name, quota: { kind }, value: encoded }) =>
      Effect.sync(() => {
        const [value, key] = [encoded && Result.getOrThrow(encoded), { tenant: "default", kind, name }]
        image = after(
          image,
          value ? { _tag: "DefinitionPut", ...key, revision: 1, value } : { _tag: "DefinitionDeleted", ...key }
        )
      })
    )
    const run = (effect: Effect.Effect<void, unknown>) => Effect.runSync(Effect.provide(effect, Logger.layer([])))
    const pass = (seconds: number, isFit = true) => {
      for (let left = seconds; left > 0; left--) run(probations.review(image, (nowMs += 1_000), () => isFit))
    }
    const secondsAfter = (cause: NodeFailure["cause"], unfitSeconds = 1) => {
      run(probations.failed(image, 1, { cause, reason: "" }))
      pass(unfitSeconds, false)
      let seconds = 0
      for (; isOnProbation(image, 1); seconds++) pass(1)
      return seconds
    }
    /** Another node leads, and reviews nothing. */
    const secondsAsFollower = (secondsMax: number) => {
      run(probations.failed(image, 1, { cause: "links", reason: "" }))
      let seconds = 0
      for (; isOnProbation(image, 1) && seconds < secondsMax; seconds++) run(probations.follow(image, (nowMs += 1_000)))
      return seconds
    }
    return { pass, secondsAfter, secondsAsFollower }
  }

  it("follows the second silence, doubles up to its limit, and is forgotten", () => {
    const { pass, secondsAfter } = leader()
    expect(Array.from({ length: 8 }, () => secondsAfter("silence"))).toEqual([0, 15, 30, 60, 120, 240, 480, 480])
    pass(481)
    expect(secondsAfter("silence")).toBe(0)
  })

  it("is ended by a follower only while a node of the previous release may lead", () => {
    const key = { tenant: "default", kind: compatibilityLevel.kind, name: compatibilityLevelName }
    const mixed = after(cluster, { _tag: "DefinitionPut", ...key, revision: 1, value: JSON.stringify({ level: previousLevel }) })
    expect([leader(mixed).secondsAsFollower(1_000), leader().secondsAsFollower(1_000)]).toEqual([481, 1_000])
  })

  it("follows any other failure at once, and counts only the time without a fault", () => {
    expect(leader().secondsAfter("links", 600)).toBe(15)
  })
})
