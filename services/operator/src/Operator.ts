/**
 * The control loops: one for each cluster, and one for topics and users. Each observes, asks a pure reconciler, and carries its plan out.
 *
 * They poll: most of what they wait for, such as a replica that catches up, is not in Kubernetes and cannot be watched there.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as FiberMap from "effect/FiberMap"
import { carryOut } from "./carryOut.js"
import * as ClusterAdmin from "./clients/ClusterAdmin.js"
import { secretName, tokensName } from "./core/Names.js"
import { isDeleted, type Kind, type KubeObject, type Pod } from "./core/Objects.js"
import { reconcileCluster } from "./core/reconcileCluster.js"
import * as Declarations from "./core/reconcileDeclarations.js"
import type { ClusterResource, Declaration, UserResource } from "./core/Resources.js"
import { labelNames } from "./core/Roster.js"
import { RequestFailed } from "./clients/Http.js"
import { Kubernetes } from "./clients/Kubernetes.js"

const busyMs = 1000
const idleMs = 3000
/** Topics and users that have not changed are compared with the broker this often; sooner if they are not ready. */
const resyncMs = 60_000
const retryMs = 5000

const parts: ReadonlyArray<Kind> = ["ConfigMap", "StatefulSet", "Pod", "Service", "PodDisruptionBudget", "CronJob"]

const selectorOf = ({ metadata }: ClusterResource) => `${labelNames.cluster}=${metadata.name}`

const secretsOf = (cluster: ClusterResource) =>
  Effect.flatMap(Kubernetes, ({ get }) =>
    Effect.all({ secret: get("Secret", secretName(cluster)), tokens: get("Secret", tokensName(cluster)) })
  )

const connect = (pods: ReadonlyArray<Pod>, secrets: Effect.Success<ReturnType<typeof secretsOf>>) =>
  Effect.flatMap(Kubernetes, ({ get }) => Effect.result(ClusterAdmin.connect(pods, secrets, (name) => get("Secret", name))))

const callOf = (admin: Result.Result<ClusterAdmin.ClusterAdmin, RequestFailed>): ClusterAdmin.AdminCall =>
  Result.isSuccess(admin) ? admin.success.call : () => Effect.fail(admin.failure)

/** A pass that fails is logged, and tried again. */
const repeated = <R>(pass: Effect.Effect<boolean, RequestFailed, R>): Effect.Effect<never, never, R> =>
  pass.pipe(
    Effect.catch(({ message }) => Effect.as(Effect.logWarning(message), true)),
    Effect.catchDefect((defect) => Effect.as(Effect.logError("a pass failed", defect), true)),
    Effect.flatMap((isIdle) => Effect.sleep(isIdle ? idleMs : busyMs)),
    Effect.forever
  )

const clusterPass = (name: string) =>
  Effect.gen(function* () {
    const kubernetes = yield* Kubernetes
    const resource = yield* kubernetes.get<ClusterResource>("EffectMQCluster", name)
    if (resource === undefined) return true
    const cluster = { ...resource, context: { isIpv6: kubernetes.isIpv6 } }
    const listed = (yield* Effect.forEach(parts, (kind) => kubernetes.list(kind, selectorOf(cluster)), { concurrency: 3 })).flat()
    const claims = yield* kubernetes.list("PersistentVolumeClaim")
    const isOwn = ({ metadata }: KubeObject) => metadata.labels?.[labelNames.cluster] === name
    const otherClaims = claims.filter((claim) => !isOwn(claim)).map(({ metadata }) => metadata.name)
    const secrets = yield* secretsOf(cluster)
    const pods = listed.filter(({ kind }) => kind === "Pod")
    const admin = yield* connect(pods, secrets)
    const soundIds = yield* ClusterAdmin.soundIdsOf(pods)
    const objects = [...listed, ...claims.filter(isOwn), ...Object.values(secrets).filter((secret) => secret !== undefined)]
    const seen = Result.isSuccess(admin) ? { live: admin.success.live } : { live: undefined, unreachable: admin.failure.message }
    return yield* carryOut(cluster, reconcileCluster({ cluster, objects, otherClaims, soundIds, ...seen }), callOf(admin))
  })

const clusters = Effect.gen(function* () {
  const kubernetes = yield* Kubernetes
  const loops = yield* FiberMap.make<string>()
  const pass = Effect.gen(function* () {
    const names = (yield* kubernetes.list("EffectMQCluster")).map(({ metadata }) => metadata.name)
    for (const [name] of [...loops]) if (!names.includes(name)) yield* FiberMap.remove(loops, name)
    for (const name of names) yield* FiberMap.run(loops, name, repeated(clusterPass(name)), { onlyIfMissing: true })
    return true
  })
  return yield* repeated(pass)
})

const passwordSecretOf = (user: UserResource) =>
  Effect.flatMap(Kubernetes, (kubernetes) => kubernetes.get("Secret", Declarations.passwordSecretOf(user).name))

const declarationPlan = (resource: Declaration, call: ClusterAdmin.AdminCall) =>
  Effect.gen(function* () {
    const found = (yield* call(Declarations.lookupOf(resource))) as Declarations.Found
    if (resource.kind === "Topic") return Declarations.reconcileTopic(resource, found)
    const user = resource as UserResource
    return Declarations.reconcileUser(user, found, yield* passwordSecretOf(user))
  }).pipe(Effect.catch(({ message }) => Effect.succeed(Declarations.waiting("Unreachable", message))))

const declarations = Effect.gen(function* () {
  const kubernetes = yield* Kubernetes
  let dueByVersion = new Map<string, number>()
  const versionOf = ({ metadata }: Declaration) => `${metadata.uid} ${metadata.generation} ${metadata.finalizers}`

  const adminOf = (name: string) =>
    Effect.gen(function* () {
      const cluster = yield* kubernetes.get<ClusterResource>("EffectMQCluster", name)
      if (cluster === undefined)
        return { hasCluster: false, call: callOf(Result.fail(new RequestFailed({ status: 0, message: "no cluster" }))) }
      const [pods, secrets] = [yield* kubernetes.list<Pod>("Pod", selectorOf(cluster)), yield* secretsOf(cluster)]
      return { hasCluster: true, call: callOf(yield* connect(pods, secrets)) }
    })

  const pass = Effect.gen(function* () {
    const lists = [yield* kubernetes.list<Declaration>("Topic"), yield* kubernetes.list<Declaration>("User")]
    const nowMs = yield* Clock.currentTimeMillis
    const adminsByCluster = new Map<string, Effect.Success<ReturnType<typeof adminOf>>>()
    dueByVersion = new Map(lists.flat().map((resource) => [versionOf(resource), dueByVersion.get(versionOf(resource)) ?? 0]))
    for (const all of lists) {
      for (const resource of all.filter((one) => (dueByVersion.get(versionOf(one)) ?? 0) <= nowMs)) {
        const { cluster } = resource.spec
        const admin = adminsByCluster.get(cluster) ?? (yield* adminOf(cluster))
        adminsByCluster.set(cluster, admin)
        const { call, hasCluster } = admin
        const secret =
          resource.kind === "User" && isDeleted(resource) ? yield* passwordSecretOf(resource as UserResource) : undefined
        const plan =
          Declarations.reconcileLifecycle(resource, all, hasCluster, secret) ?? (yield* declarationPlan(resource, call))
        const isReady = yield* carryOut(resource, plan, call)
        dueByVersion.set(versionOf(resource), nowMs + (isReady ? resyncMs : retryMs))
      }
    }
    return true
  })
  return yield* repeated(pass)
})

export const run = Effect.scoped(Effect.all([clusters, declarations], { concurrency: "unbounded", discard: true }))
