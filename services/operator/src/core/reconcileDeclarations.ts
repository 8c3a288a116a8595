/**
 * From a `Topic` or `User` resource, and what the broker has under its name, to what is to be done.
 */
import type { BodyOf } from "@effectmq/schemas/admin/RouteCall"
import { apiGroup, condition, isDeleted, isSameJson, type KubeObject } from "./Objects.js"
import type { Plan } from "./reconcileCluster.js"
import type { Declaration, TopicResource, UserResource } from "./Resources.js"
import { type AdminRequest, adminRequest, call, event, remove, type Step } from "./Step.js"

const finalizer = `${apiGroup}/delete-from-cluster`
/** On a password Secret that the operator generated: the name of the `User`. */
const generatedFor = `${apiGroup}/generated-for`

/** As the admin API answers it; undefined if there is none. */
export type Found = Readonly<Record<string, unknown>> | undefined

export const nameOf = ({ metadata, spec }: Declaration): string => spec.name ?? metadata.name

const pathOf = ({ kind }: Declaration) => (kind === "Topic" ? "/topics/:name" : "/users/:name")

const inputOf = (resource: Declaration) => ({ params: { name: nameOf(resource) }, query: { tenant: resource.spec.tenant } })

/** The request that reads the declared object from the cluster. */
export const lookupOf = (resource: Declaration): AdminRequest =>
  adminRequest(`GET ${pathOf(resource)}`, { ...inputOf(resource), mayBeMissing: true })

const plan = (isReady: boolean, reason: string, message: string, steps: ReadonlyArray<Step> = [], status: object = {}): Plan => ({
  upkeep: [],
  steps,
  conditions: [condition("Ready", isReady, reason, message)],
  status
})

export const waiting = (reason: string, message: string): Plan => plan(false, reason, message)

/** Of several resources for one name, the oldest counts. */
const rivalOf = (resource: Declaration, all: ReadonlyArray<Declaration>): Declaration | undefined => {
  const order = ({ metadata }: Declaration) => `${metadata.creationTimestamp} ${metadata.name}`
  const { cluster, tenant } = resource.spec
  return all.find(
    (other) =>
      other.spec.cluster === cluster &&
      other.spec.tenant === tenant &&
      nameOf(other) === nameOf(resource) &&
      order(other) < order(resource)
  )
}

/** What does not depend on the broker's answer: the finalizer, deletion, rivals. undefined: ask the broker. `secret`: of a deleted user. */
export const reconcileLifecycle = (
  resource: Declaration,
  all: ReadonlyArray<Declaration>,
  hasCluster: boolean,
  secret?: KubeObject
): Plan | undefined => {
  const { finalizers = [] } = resource.metadata
  const others = finalizers.filter((name) => name !== finalizer)
  const isHeld = others.length < finalizers.length
  const rival = rivalOf(resource, all)
  const deletes = resource.spec.deletionPolicy === "Delete" && rival === undefined
  if (isDeleted(resource)) {
    const deletion =
      deletes && hasCluster ? [call(`DELETE ${pathOf(resource)}`, { ...inputOf(resource), mayBeMissing: true })] : []
    const isOwn = secret?.metadata.annotations?.[generatedFor] === resource.metadata.name
    const password = deletes && isOwn ? [remove(secret)] : []
    return plan(false, "Deleting", "", isHeld ? [...deletion, ...password, { _tag: "Finalizers", finalizers: others }] : [])
  }
  // Without a cluster there is nothing to delete, and the operator may be uninstalled next.
  const holds = deletes && hasCluster
  if (holds !== isHeld)
    return plan(false, "Pending", "", [{ _tag: "Finalizers", finalizers: holds ? [...others, finalizer] : others }])
  if (rival !== undefined) return waiting("Conflict", `the resource ${rival.metadata.name} declares ${nameOf(resource)} already`)
  return hasCluster ? undefined : waiting("NoCluster", `there is no EffectMQCluster ${resource.spec.cluster} in this namespace`)
}

type ChangeRoute = "PUT /topics/:name" | "PATCH /topics/:name" | "PUT /users/:name"

const sending = <Name extends ChangeRoute>(
  resource: Declaration,
  found: Found,
  route: Name,
  body: BodyOf<Name> & object
): ReadonlyArray<Step> => [
  call<ChangeRoute>(route, { ...inputOf(resource), body }),
  found === undefined
    ? event("Created", `created ${nameOf(resource)}`)
    : event("Changed", `changed ${Object.keys(body).join(", ")}`)
]

/** A field that the resource leaves out is not managed. */
export const reconcileTopic = (resource: TopicResource, found: Found): Plan => {
  const { cluster: _cluster, deletionPolicy: _policy, name: _name, tenant: _tenant, settings, ...fields } = resource.spec
  const pairs =
    settings &&
    Object.keys(settings)
      .toSorted()
      .map((key) => ({ key, value: settings[key] }))
  const wanted = { ...fields, ...(pairs && { settings: pairs }) }
  if (found === undefined) return plan(true, "Ready", "", sending(resource, found, "PUT /topics/:name", wanted))
  if ((wanted.partitions ?? Number.POSITIVE_INFINITY) < Number(found.partitions)) {
    return waiting("WouldLoseData", `the topic has ${found.partitions} partitions, and partitions cannot be removed`)
  }
  // The broker stores `journal` as `file` with replicas, and no settings as none.
  const isSame = (key: string, value: unknown) =>
    isSameJson(key === "engine" && value === "journal" ? "file" : value, found[key] ?? (key === "settings" ? [] : null))
  const changes = Object.entries(wanted).filter(([key, value]) => !isSame(key, value))
  return plan(
    true,
    "Ready",
    "",
    changes.length === 0 ? [] : sending(resource, found, "PATCH /topics/:name", Object.fromEntries(changes))
  )
}

export const passwordSecretOf = ({ metadata, spec }: UserResource) =>
  spec.passwordSecret ?? { name: `${metadata.name}-credentials`, key: "password" }

/** `secret` has its values decoded. */
export const reconcileUser = (resource: UserResource, found: Found, secret: KubeObject | undefined): Plan => {
  const { passwordSecret, role = null, superuser } = resource.spec
  const { key, name } = passwordSecretOf(resource)
  if (secret === undefined && passwordSecret === undefined) {
    const object = { kind: "Secret", metadata: { name, annotations: { [generatedFor]: resource.metadata.name } } } as const
    return plan(false, "Pending", "generating a password", [
      { _tag: "Generate", object, keys: [key], given: { username: nameOf(resource) } }
    ])
  }
  const password = secret?.data?.[key]
  if (password === undefined) return waiting("NoPassword", `there is no Secret ${name} with the key ${key}`)
  const passwordVersion = `${name}/${key}/${secret?.metadata.resourceVersion}`
  // Setting a password again would end the user's sign-ins.
  const body = {
    ...((found === undefined || resource.status?.passwordVersion !== passwordVersion) && { password }),
    ...(superuser !== (found?.superuser ?? false) && { superuser }),
    ...(role !== (found?.role ?? null) && { role })
  }
  return plan(true, "Ready", "", Object.keys(body).length === 0 ? [] : sending(resource, found, "PUT /users/:name", body), {
    passwordVersion
  })
}
