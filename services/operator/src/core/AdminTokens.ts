/**
 * Lets the admin token change while nodes run.
 *
 * A node reads its token once, at its start. So the operator copies each token of the cluster's Secret into a Secret of its own, under a new
 * number, and a pod names that number. A new token then restarts the nodes one by one, and the operator knows the token of every pod.
 */
import { labelsOf, secretName, tokensName } from "./Names.js"
import { type KubeObject, type PodTemplate, referenceTo, type Strings } from "./Objects.js"
import type { ClusterResource } from "./Resources.js"

export const tokenVariable = "EFFECTMQ_ADMIN_TOKEN"

/** Other characters do not survive an HTTP header. */
export const isUsableToken = (token: string | undefined): token is string => /^[!-~]([ -~]*[!-~])?$/.test(token ?? "")

export const tokenSource = (cluster: ClusterResource) => {
  const key = cluster.context?.tokenKey
  const secretKeyRef = key === undefined ? { name: secretName(cluster), key: "adminToken" } : { name: tokensName(cluster), key }
  return { name: tokenVariable, valueFrom: { secretKeyRef } }
}

/** The token number in a pod or a StatefulSet. An object without a number names the cluster's Secret, whose token is copied as number 1. */
const keyOf = ({ kind, spec }: KubeObject): string => {
  const pod = (kind === "Pod" ? spec : (spec as { readonly template: PodTemplate }).template.spec) as
    | PodTemplate["spec"]
    | undefined
  const variables = pod?.containers.flatMap(({ env = [] }) => env) ?? []
  const key = variables.find(({ name }) => name === tokenVariable)?.valueFrom?.secretKeyRef?.key ?? ""
  return /^\d+$/.test(key) ? key : "1"
}

export const tokenOfPod = (pod: KubeObject, secret: KubeObject | undefined, tokens: KubeObject | undefined): string | undefined =>
  tokens?.data?.[keyOf(pod)] ?? secret?.data?.adminToken

export interface AdminTokens {
  /** The number of the token that new pods get. */
  readonly key: string
  /** With that token and those that pods still use. */
  readonly secret: KubeObject
}

/** `copies`: the operator's Secret as it is. Without a usable `wanted`, the newest copy stays in use. */
export const adminTokens = (
  cluster: ClusterResource,
  objects: ReadonlyArray<KubeObject>,
  wanted: string | undefined,
  copies: Strings = {}
): AdminTokens | undefined => {
  const inUse = objects.filter(({ kind }) => kind === "Pod" || kind === "StatefulSet").map(keyOf)
  const newest = Math.max(1, ...[...Object.keys(copies), ...inUse].map(Number).filter(Number.isInteger))
  const token = isUsableToken(wanted) ? wanted : copies[newest]
  if (token === undefined) return undefined
  // A token that is taken back gets its old number again, so that the nodes that still have it are not restarted.
  const key = Object.keys(copies).find((one) => copies[one] === token) ?? String(newest in copies ? newest + 1 : newest)
  const data = { ...Object.fromEntries(Object.entries(copies).filter(([one]) => inUse.includes(one))), [key]: token }
  const ownerReferences = [{ ...referenceTo(cluster), controller: true }]
  return {
    key,
    secret: { kind: "Secret", metadata: { name: tokensName(cluster), labels: labelsOf(cluster), ownerReferences }, data }
  }
}
