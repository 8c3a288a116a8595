import { expect, it } from "vitest"
import { mayTake, sighted } from "../src/core/Lease.js"
import { lookupOf, reconcileLifecycle, reconcileTopic, reconcileUser } from "../src/core/reconcileDeclarations.js"
import type { Plan } from "../src/core/reconcileCluster.js"
import type { KubeObject } from "../src/core/Objects.js"
import type { Declaration } from "../src/core/Resources.js"
import type { Step } from "../src/core/Step.js"

const spec = { cluster: "mq", tenant: "default", deletionPolicy: "Retain" } as const
const topic = { kind: "Topic", metadata: { name: "t", creationTimestamp: "2" }, spec } as const
const user = { kind: "User", metadata: { name: "u" }, spec: { ...spec, superuser: false } } as const
const requests = (plan: Plan | undefined) =>
  plan?.steps.flatMap((step) => (step._tag === "Call" ? [[step.request.method, step.request.body]] : []))

it("sends only the declared fields of a topic that differ", () => {
  const declared = { ...topic, spec: { ...spec, partitions: 2, engine: "journal", retentionMs: 5, settings: {} } }
  const found = { partitions: 2, engine: "file", retentionMs: 5, cleanup: "compact" }
  expect(requests(reconcileTopic(declared, found))).toEqual([])
  expect(requests(reconcileTopic(declared, { ...found, retentionMs: 9 }))).toEqual([["PATCH", { retentionMs: 5 }]])
  expect(reconcileTopic(declared, { ...found, partitions: 3 })).toMatchObject({
    steps: [],
    conditions: [{ reason: "WouldLoseData" }]
  })
})

it("keeps a name within its part of the path", () => {
  expect(lookupOf({ ...user, spec: { ...spec, name: "../cluster?x", tenant: "a&b" } }).path).toBe(
    "/users/..%2Fcluster%3Fx?tenant=a%26b"
  )
})

it("sets a password when the user is missing or its Secret has changed", () => {
  const secret = (resourceVersion: string) =>
    ({ kind: "Secret", metadata: { name: "s", resourceVersion }, data: { password: "p" } }) as const
  const set = { ...user, status: reconcileUser(user, undefined, secret("1")).status }
  expect(requests(reconcileUser(set, { superuser: false }, secret("1")))).toEqual([])
  expect(requests(reconcileUser(set, { superuser: true, role: "viewer" }, secret("1")))).toEqual([
    ["PUT", { superuser: false, role: null }]
  ])
  for (const plan of [reconcileUser(set, { superuser: false }, secret("2")), reconcileUser(set, undefined, secret("1"))]) {
    expect(requests(plan)).toEqual([["PUT", { password: "p" }]])
  }
})

it("deletes only what says so, and never what an older resource declares", () => {
  const metadata = { ...topic.metadata, deletionTimestamp: "3", finalizers: ["effectmq.io/delete-from-cluster"] }
  const deleting = { ...topic, metadata, spec: { ...spec, deletionPolicy: "Delete" } } as const
  const older = { ...topic, metadata: { name: "older", creationTimestamp: "1" }, spec: { ...spec, name: "t" } }
  expect(requests(reconcileLifecycle(deleting, [deleting], true))).toEqual([["DELETE", undefined]])
  for (const plan of [
    reconcileLifecycle({ ...deleting, spec }, [], true),
    reconcileLifecycle(deleting, [older], true),
    reconcileLifecycle(deleting, [], false)
  ]) {
    expect(plan?.steps).toEqual([{ _tag: "Finalizers", finalizers: [] }])
  }
  expect(reconcileLifecycle(topic, [older, topic], true)?.conditions[0]?.reason).toBe("Conflict")
})

it("deletes a generated password only with a user that says so when it is deleted", () => {
  const declared = { ...user, spec: { ...user.spec, deletionPolicy: "Delete" } } as const
  const [{ object: generated }] = reconcileUser(declared, undefined, undefined).steps as [Extract<Step, { _tag: "Generate" }>]
  expect(generated.metadata.ownerReferences).toBeUndefined()
  const metadata = { ...user.metadata, deletionTimestamp: "3", finalizers: ["effectmq.io/delete-from-cluster"] }
  const tags = (resource: Declaration, secret: KubeObject) =>
    reconcileLifecycle({ ...resource, metadata }, [], true, secret)?.steps.map(({ _tag }) => _tag)
  expect(tags(declared, generated)).toEqual(["Call", "Delete", "Finalizers"])
  expect(tags(declared, { kind: "Secret", metadata: { name: generated.metadata.name } })).toEqual(["Call", "Finalizers"])
  expect(tags(user, generated)).toEqual(["Finalizers"])
})

it("takes another operator's lease only once it has not changed for its duration", () => {
  const lease = (resourceVersion: string) =>
    ({ kind: "Lease", metadata: { name: "l", resourceVersion }, spec: { holderIdentity: "other" } }) as const
  const first = sighted(undefined, lease("1"), 0)
  const takes = (version: string, nowMs: number) => mayTake(lease(version), sighted(first, lease(version), nowMs), "me", nowMs)
  expect([takes("1", 14_999), takes("1", 15_000), takes("2", 15_000)]).toEqual([false, true, false])
})
