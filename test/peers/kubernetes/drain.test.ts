/**
 * Evictions on a real control plane, while the operator is not running and a node has no pod.
 */
import { randomUUID } from "node:crypto"
import { expect, it, onTestFinished } from "vitest"
import * as Manifests from "../../../services/operator/src/core/Manifests.js"
import type { ClusterResource } from "../../../services/operator/src/core/Resources.js"
import { firstRoster } from "../../../services/operator/src/core/Roster.js"
import { startControlPlane } from "./ControlPlane.js"

const patience = { timeout: 120_000, interval: 300 }

it("a drain evicts one voter, and no other one until that has a pod again", async () => {
  const { api, list, stop } = await startControlPlane()
  onTestFinished(stop)
  const spec = {
    image: "effectmq",
    replicationFactor: 3,
    deletionPolicy: "Retain",
    nodes: { replicas: 3 },
    config: { "cluster.stopTimeoutSeconds": 300 },
    podTemplate: { spec: { serviceAccountName: "broker" } }
  } as const
  const cluster: ClusterResource = {
    kind: "EffectMQCluster",
    metadata: { name: "mq", namespace: "default", uid: randomUUID() },
    spec
  }
  const { members } = firstRoster(spec)
  await api("POST", "serviceaccounts", { metadata: { name: "broker" } })
  for (const member of members)
    await api("POST", "statefulsets", { ...Manifests.statefulSet(cluster, member), apiVersion: "apps/v1" })
  await api("POST", "poddisruptionbudgets", { ...Manifests.disruptionBudget(cluster, true, members), apiVersion: "policy/v1" })
  await expect.poll(() => list("pods"), patience).toHaveLength(3)
  const pods = await list("pods")
  expect(pods.map((pod) => pod.spec.terminationGracePeriodSeconds)).toEqual([315, 315, 315])
  const names: ReadonlyArray<string> = pods.map(({ metadata }) => metadata.name)
  const status = { phase: "Running", conditions: [{ type: "Ready", status: "True" }] }
  for (const name of names) await api("PATCH", `pods/${name}/status`, { status })
  const budget = async () => (await api("GET", "poddisruptionbudgets/mq")).status
  await expect.poll(budget, patience).toMatchObject({ disruptionsAllowed: 1 })

  // Without its service account, a StatefulSet cannot create its pod again.
  await api("DELETE", "serviceaccounts/broker")
  const evict = (name: string) =>
    api("POST", `pods/${name}/eviction`, { apiVersion: "policy/v1", kind: "Eviction", metadata: { name } })
  await evict(names[0])
  await expect.poll(budget, patience).toMatchObject({ currentHealthy: 2, expectedPods: 2 })
  await expect(evict(names[1])).rejects.toThrow("429")
})
