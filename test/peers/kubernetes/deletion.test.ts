/**
 * What `helm uninstall` leaves of a cluster's data. The cluster's nodes never start: only its objects matter here.
 */
import { expect, it } from "vitest"
import { until } from "../../support/Until.js"
import { Stage } from "./Stage.js"

const stage = new Stage()
const resource = "effectmqclusters/mq"
const kinds = ["persistentvolumeclaims", "secrets", "configmaps"]

const install = (deletionPolicy: string) =>
  stage.install("mq", { adminUser: { enabled: false }, cluster: { nodes: { replicas: 1 }, deletionPolicy } })

const installHeld = async () => {
  stage.kubelet.isStuck = ({ metadata }) => "effectmq.io/node" in metadata.labels
  await install("Delete")
  await stage.until(resource, ({ metadata }) => metadata.finalizers !== undefined)
  await stage.until("statefulsets/mq-1", () => true)
}

const left = async (plurals: ReadonlyArray<string>) => (await Promise.all(plurals.map((one) => stage.names(one, "mq")))).flat()
const gone = (...plurals: ReadonlyArray<string>) => until(async () => (await left(plurals)).length === 0, `no ${plurals}`, 90_000)

it("keeps the data when Delete is changed to Retain just before", async () => {
  await installHeld()
  // So that the operator cannot see the change before the deletion.
  const operator = stage.kubelet.matching({ "app.kubernetes.io/name": "effectmq-operator" })[0]?.child
  expect(operator?.kill("SIGSTOP")).toBe(true)
  await install("Retain")
  const uninstalled = stage.plane.helm(["uninstall", "mq"])
  await stage.until(resource, ({ metadata }) => metadata.deletionTimestamp !== undefined)
  operator?.kill("SIGCONT")
  await uninstalled
  await gone("pods", "statefulsets", "services")
  expect(await left(kinds)).toEqual(["mq-1", "mq-secrets", "mq-nodes"])
  expect((await stage.plane.api("GET", "persistentvolumeclaims/mq-1")).metadata.deletionTimestamp).toBeUndefined()
})

it("deletes the data under Delete, although the operator is uninstalled too", async () => {
  await installHeld()
  await stage.plane.helm(["uninstall", "mq"])
  await gone("pods", ...kinds)
})
