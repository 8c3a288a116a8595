/**
 * The chart and its alert rules, by Helm and promtool alone.
 */
import { spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { expect, it, onTestFinished } from "vitest"
import { installed } from "../installs.mjs"
import { chart, helm, startControlPlane } from "./ControlPlane.js"

const here = (path: string) => fileURLToPath(new URL(path, import.meta.url))
const render = (values: string, ...more: ReadonlyArray<string>) =>
  helm(["template", "mq", chart, "--namespace", "ns", "--set", values, ...more])
const kindsOf = (manifests: string) => manifests.match(/(?<=^kind: ).*/gm)

const promtool = (...args: ReadonlyArray<string>) => {
  const { status, stderr, stdout } = spawnSync(join(installed("promtool"), "usr/bin/promtool"), args, { encoding: "utf8" })
  expect(status, stdout + stderr).toBe(0)
}

it("passes lint, and has the version of the packages", async () => {
  await helm(["lint", "--strict", chart])
  const { version } = JSON.parse(readFileSync(here("../../../package.json"), "utf8"))
  expect(await render("operator.replicas=1")).toContain(`image: effectmq:${version}`)
})

it.each([
  "cluster.nodes.replicas=2",
  "cluster.nodes.storage.size=ten",
  "cluster.replicas=3",
  "cluster.externalKafka.type=Ingress"
])("refuses %s", (values) => expect(render(values)).rejects.toThrow("schema"))

it("limits the memory of a pool to its request, if told to", async () => {
  const limitsOf = async (values: string) =>
    (await render(`operator.enabled=false,cluster.limitMemory=true,${values}`)).match(/(?<=limits:\s+memory: )\S+/g)
  expect(await limitsOf("cluster.nodes.resources.requests.memory=4Gi")).toEqual(["1Gi", "4Gi"])
  expect(await limitsOf("cluster.nodes.resources.limits.memory=2Gi")).toEqual(["1Gi", "2Gi"])
  expect(await render("operator.enabled=false")).not.toContain("limits:")
})

it("limits the memory of a new cluster, and leaves a running one as it is", async () => {
  const plane = await startControlPlane()
  onTestFinished(() => plane.stop())
  const limitAfter = async (name: string, cluster: object) => {
    await plane.helm(["upgrade", "--install", name, chart], { operator: { enabled: false }, cluster })
    return (await plane.api("GET", `effectmqclusters/${name}`)).spec.nodes.resources.limits?.memory
  }
  expect(await limitAfter("new", {})).toBe("1Gi")
  expect(await limitAfter("new", { nodes: { resources: { requests: { memory: "2Gi" } } } })).toBe("2Gi")
  expect(await limitAfter("old", { limitMemory: false })).toBeUndefined()
  expect(await limitAfter("old", { zones: [] })).toBeUndefined()
  expect(await limitAfter("old", { limitMemory: true })).toBe("1Gi")
})

it("installs the operator alone, or a cluster alone", async () => {
  expect(kindsOf(await render("cluster.enabled=false"))).toEqual(["ServiceAccount", "Role", "RoleBinding", "Deployment"])
  expect(kindsOf(await render("operator.enabled=false"))).toEqual(["EffectMQCluster", "User"])
})

it("has a hook before uninstall only where data are to be deleted", async () => {
  expect(kindsOf(await render("cluster.deletionPolicy=Delete"))).toContain("Pod")
  expect(kindsOf(await render("cluster.deletionPolicy=Retain"))).not.toContain("Pod")
})

it("has a monitor, the dashboard, and rules for its release", async () => {
  const only = (name: string) =>
    render(`monitoring.${name}=true,monitoring.labels.release=prometheus`, "--show-only", "templates/monitoring.yaml")
  expect(await only("serviceMonitor")).toMatch(/"release":"prometheus"[\s\S]*port: admin/)
  const dashboard = JSON.parse(JSON.parse(/effectmq\.json: (.*)/.exec(await only("dashboard"))?.[1] ?? ""))
  expect(dashboard).toEqual(JSON.parse(readFileSync(here("../../../docs/reference/grafana-dashboard.json"), "utf8")))
  const rules = (await only("alerts")).split("\nspec:")[1] as string
  expect(rules).toContain('up{namespace="ns",job="mq-nodes"}')
  const folder = mkdtempSync(join(tmpdir(), "effectmq-rules-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, "rules.yaml"), rules)
  promtool("check", "rules", join(folder, "rules.yaml"))
})

it("has alerts that fire as they should, on alarms that exist", () => {
  promtool("test", "rules", here("alerts.test.yaml"))
  const rules = readFileSync(join(chart, "files/alerts.yaml"), "utf8")
  const manual = readFileSync(here("../../../docs/reference/protocols/mqtt-extensions.md"), "utf8")
  const alarms = [...rules.matchAll(/name=~?"([a-z|-]+)"/g)].flatMap(([, names = ""]) => names.split("|"))
  for (const name of alarms) expect(manual).toContain(`\`${name}\``)
  const tested = readFileSync(here("alerts.test.yaml"), "utf8")
  for (const name of rules.match(/(?<=alert: )\w+/g) ?? []) expect(tested).toContain(`alertname="${name}"`)
  expect(rules.match(/ action: /g)?.length).toBe(rules.match(/- alert: /g)?.length)
})
