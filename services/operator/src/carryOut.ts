/**
 * Carries out a reconciler's plan, and writes the resource's status and events.
 */
import { randomBytes, randomUUID } from "node:crypto"
import * as DateTime from "effect/DateTime"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { AdminCall } from "./clients/ClusterAdmin.js"
import { condition, isSameJson, referenceTo, stamped } from "./core/Objects.js"
import type { Plan } from "./core/reconcileCluster.js"
import type { Resource } from "./core/Resources.js"
import { event, type Step } from "./core/Step.js"
import type { RequestFailed } from "./clients/Http.js"
import { Kubernetes } from "./clients/Kubernetes.js"

const now = Effect.map(DateTime.now, (time) => DateTime.formatIso(time).replace(/\.\d+/, ""))

const run = (resource: Resource, admin: AdminCall, step: Step): Effect.Effect<unknown, RequestFailed, Kubernetes> =>
  Effect.gen(function* () {
    const kubernetes = yield* Kubernetes
    switch (step._tag) {
      case "Apply":
        return yield* kubernetes.apply(step.object)
      case "Save":
        return yield* kubernetes.save({
          ...step.object,
          metadata: { ...step.object.metadata, resourceVersion: step.resourceVersion }
        })
      case "Delete":
        return yield* kubernetes.remove(step.object)
      case "Generate": {
        const values = Object.fromEntries(step.keys.map((key) => [key, randomBytes(24).toString("hex")]))
        return yield* kubernetes.save({
          kind: "Secret",
          metadata: step.object.metadata,
          stringData: { ...step.given, ...values }
        })
      }
      case "Finalizers":
        return yield* kubernetes.patch(resource, {
          metadata: { finalizers: step.finalizers, resourceVersion: resource.metadata.resourceVersion }
        })
      case "Call":
        return yield* admin(step.request)
      case "Event": {
        const { message, reason, type } = step
        const time = yield* now
        yield* type === "Normal" ? Effect.logInfo(message) : Effect.logWarning(message)
        return yield* Effect.ignoreCause(
          kubernetes.save({
            kind: "Event",
            metadata: { name: `${resource.metadata.name.slice(0, 200)}.${randomUUID()}` },
            involvedObject: { ...referenceTo(resource), namespace: kubernetes.namespace },
            source: { component: "effectmq-operator" },
            ...{ type, reason, message, count: 1, firstTimestamp: time, lastTimestamp: time }
          }),
          { log: "Debug" }
        )
      }
    }
  })

/** Reasons for not being ready that need somebody to act. */
const warnings = /^(Would|Failed|Conflict|No|Unreachable|Reserved|Invalid|Secret|Other)/

/** Answers whether the resource is ready, with nothing left to do. */
export const carryOut = (resource: Resource, plan: Plan, admin: AdminCall): Effect.Effect<boolean, RequestFailed, Kubernetes> =>
  Effect.gen(function* () {
    const [, failures] = yield* Effect.partition(plan.upkeep, (step) => run(resource, admin, step))
    const done = yield* Effect.result(Effect.forEach(plan.steps, (step) => run(resource, admin, step), { discard: true }))
    const failure = Result.isFailure(done) ? done.failure : failures[0]
    const conditions = plan.conditions.map((one) =>
      one.type === "Ready" && failure !== undefined ? condition("Ready", false, "Failed", failure.message) : one
    )
    const before = resource.status?.conditions
    const { generation } = resource.metadata
    // A user's status says what the broker has.
    const fields = failure !== undefined && resource.kind === "User" ? {} : plan.status
    const status = { ...fields, observedGeneration: generation, conditions: stamped(conditions, before, generation, yield* now) }
    const isSame = isSameJson({ ...resource.status, ...status }, resource.status ?? {})
    if (!isSame) yield* (yield* Kubernetes).patch(resource, { status }, "status")
    const ready = conditions.find(({ type }) => type === "Ready")
    if (ready !== undefined && ready.reason !== before?.find(({ type }) => type === "Ready")?.reason) {
      if (warnings.test(ready.reason)) yield* run(resource, admin, event(ready.reason, ready.message, "Warning"))
      else if (ready.status === "True" && resource.kind === "EffectMQCluster")
        yield* run(resource, admin, event("Ready", "the cluster is as declared"))
    }
    return ready?.status === "True"
  }).pipe(Effect.annotateLogs({ kind: resource.kind, name: resource.metadata.name }))
