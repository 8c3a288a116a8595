/**
 * A model of Kubernetes and of a cluster that the reconciler's plans act on. It throws when a step would lose data or quorum.
 */
import type { ClusterNode } from "@effectmq/schemas/admin/Cluster"
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import { expect } from "vitest"
import type { KubeObject, Pod } from "../src/core/Objects.js"
import type { Live } from "../src/core/Observed.js"
import { type Plan, reconcileCluster } from "../src/core/reconcileCluster.js"
import type { ClusterResource, ClusterSpec } from "../src/core/Resources.js"
import { labelNames } from "../src/core/Roster.js"
import type { AdminRequest, Step } from "../src/core/Step.js"

interface Template {
  readonly metadata: Omit<KubeObject["metadata"], "name">
  readonly spec: {
    readonly containers: ReadonlyArray<{ readonly name: string; readonly image: string; readonly args: ReadonlyArray<string> }>
  }
}

const idOf = ({ metadata }: KubeObject) => Number(metadata.labels?.[labelNames.node])
const ticksToCatchUp = 3

export class World {
  readonly objects = new Map<string, KubeObject>()
  readonly calls: Array<string> = []
  readonly parts = new Map<number, ClusterNode["part"]>()
  /** Three groups. */
  replicas: Array<Array<number>> = []
  plan!: Plan
  otherClaims: ReadonlyArray<string> = []
  finalizers: ReadonlyArray<string> = []
  private deletion: { readonly deletionTimestamp?: string } = {}
  private copies = 0
  private readonly draining = new Set<number>()
  /** Of running nodes: ticks since their start. */
  private readonly ages = new Map<number, number>()
  private readonly imagesById = new Map<number, string | undefined>()
  private readonly storing = new Set<number>()
  private version = 0

  constructor(public spec: ClusterSpec) {}

  all(kind: string): Array<KubeObject> {
    return [...this.objects.values()].filter((object) => object.kind === kind)
  }

  conditionOf(type: string) {
    return this.plan.conditions.find((one) => one.type === type)
  }

  /** `stepsMax`: the operator is killed after so many. */
  pass(stepsMax = Number.POSITIVE_INFINITY): void {
    const cluster: ClusterResource = {
      kind: "EffectMQCluster",
      metadata: { name: "mq", namespace: "ns", uid: "u", finalizers: this.finalizers, ...this.deletion },
      spec: this.spec
    }
    // Without a quorum no node is ready.
    const hasQuorum = this.live() !== undefined
    const seen = (object: KubeObject) =>
      hasQuorum || object.kind !== "Pod" ? object : { ...object, status: { ...(object as Pod).status, conditions: [] } }
    this.plan = reconcileCluster({
      cluster,
      objects: [...this.objects.values()].map(seen),
      soundIds: hasQuorum ? [] : [...this.ages.keys()],
      otherClaims: this.otherClaims,
      live: this.live()
    })
    for (const step of [...this.plan.upkeep, ...this.plan.steps].slice(0, stepsMax)) this.run(step)
    this.tick()
  }

  settle(): this {
    for (let passes = 0, idle = 0; idle <= ticksToCatchUp + 1; passes++) {
      expect(passes, "it comes to rest").toBeLessThan(200)
      this.pass()
      idle = this.plan.upkeep.length + this.plan.steps.length === 0 ? idle + 1 : 0
    }
    return this
  }

  /** Deletes the resource. Once no finalizer holds it, what it owns is collected. */
  delete(stepsMax?: number): this {
    this.deletion = { deletionTimestamp: "now" }
    for (let passes = 0; this.finalizers.some((name) => name !== "orphan"); passes++) {
      expect(passes, "it is finalized").toBeLessThan(20)
      this.pass(stepsMax)
    }
    for (const [key, { kind, metadata }] of this.objects)
      if (kind === "Pod" || metadata.ownerReferences?.length) this.objects.delete(key)
    return this
  }

  /** The node's process fails from now on, until its pod is replaced. */
  crash(id: number): void {
    this.objects.set(`Pod/mq-${id}-0`, { ...this.objects.get(`Pod/mq-${id}-0`), status: {} } as Pod)
    this.ages.delete(id)
  }

  loseVolume(id: number): void {
    this.objects.delete(`PersistentVolumeClaim/mq-${id}`)
    this.objects.delete(`Pod/mq-${id}-0`)
    this.ages.delete(id)
  }

  /** As `kubectl delete statefulset` does, it takes the pods along. */
  deleteStatefulSets(): this {
    for (const [key, { kind }] of this.objects) if (kind === "StatefulSet" || kind === "Pod") this.objects.delete(key)
    this.ages.clear()
    return this
  }

  private voters(): Array<number> {
    return [...this.parts].flatMap(([id, part]) => (part === "voter" ? [id] : []))
  }

  private hasCaughtUp = (id: number) => (this.ages.get(id) ?? 0) >= ticksToCatchUp
  private isUp = (id: number) => this.ages.has(id)

  private live(): Live | undefined {
    if (this.voters().filter(this.isUp).length * 2 <= this.voters().length) return undefined
    const nodes = Array.from(this.parts, ([nodeId, part]) => ({
      nodeId,
      part,
      fenced: !this.isUp(nodeId),
      report: this.isUp(nodeId) ? { standing: "alive" } : undefined
    }))
    const groups = this.replicas.map((replicas, groupId) => {
      const up = replicas.filter(this.isUp)
      const state = up.length * 2 <= replicas.length ? "offline" : up.length < replicas.length ? "degraded" : "online"
      const followers = replicas.map((nodeId) => ({ nodeId, lagBytes: this.hasCaughtUp(nodeId) ? 0 : undefined }))
      return { groupId, state, replicas, target: replicas, owner: replicas[0], primary: 0, copies: this.copies, followers }
    })
    return { nodes: nodes as unknown as Array<ClusterNode>, groups: groups as unknown as Array<GroupStatus> }
  }

  private run(step: Step): void {
    if (step._tag === "Call") this.answer(step.request)
    if (step._tag === "Finalizers") this.finalizers = step.finalizers
    if (!("object" in step)) return
    const { object } = step
    const key = `${object.kind}/${object.metadata.name}`
    if (step._tag === "Save") expect(step.resourceVersion).toBe(this.objects.get(key)?.metadata.resourceVersion)
    if (step._tag !== "Delete") {
      const generated = step._tag === "Generate" && Object.fromEntries(step.keys.map((name) => [name, `first-${name}`]))
      const data = generated || (object.data ?? this.objects.get(key)?.data)
      this.objects.set(key, {
        ...object,
        ...(data && { data }),
        metadata: { ...object.metadata, resourceVersion: String(++this.version) }
      })
      return
    }
    const id = idOf(object)
    if (object.kind === "Pod" && this.isUp(id))
      expect(
        [...this.parts.keys()].filter((one) => (this.replicas.flat().includes(one) ? !this.hasCaughtUp(one) : !this.isUp(one))),
        "behind at a restart"
      ).toEqual([])
    else if (object.kind === "StatefulSet" || (object.kind === "PersistentVolumeClaim" && !this.deletion.deletionTimestamp))
      expect(this.replicas.flat(), "holds data").not.toContain(id)
    this.objects.delete(key)
    if (object.kind === "StatefulSet") this.objects.delete(`Pod/${object.metadata.name}-0`)
    if (object.kind === "StatefulSet" || object.kind === "Pod") this.ages.delete(id)
  }

  private answer({ body, method, path }: AdminRequest): void {
    const { nodeId, replicas, voter } = (body ?? {}) as { nodeId: number; replicas: number; voter: boolean }
    this.calls.push(`${method} ${path}`)
    if (path === "/cluster/nodes") this.parts.set(nodeId, voter ? "voter" : "learner")
    if (path === "/cluster/drain") this.draining.add(nodeId)
    if (path === "/cluster/replicate") this.copies = replicas
    if (path === "/cluster/balance")
      this.replicas = this.replicas.map((group, at) => (at === 0 && group.length > 1 ? group.slice(1) : group))
    if (method !== "DELETE") return
    const id = Number(path.split("/").at(-1))
    expect(this.replicas.flat(), "holds data").not.toContain(id)
    for (const set of [this.parts, this.draining, this.storing]) set.delete(id)
    expect(this.live(), "quorum").toBeDefined()
  }

  private tick(): void {
    for (const [id, age] of this.ages) this.ages.set(id, age + 1)
    for (const set of this.all("StatefulSet")) this.startPod(set)
    const spare = [...this.storing].filter((id) => this.parts.has(id) && this.hasCaughtUp(id) && !this.draining.has(id)).reverse()
    if (this.replicas.length === 0 && spare.length >= this.copies && this.copies > 0) this.replicas = [[], [], []]
    this.replicas = this.replicas.map((group) => {
      if (group.length > 0 && group.filter(this.isUp).length * 2 <= group.length) return group
      const target = new Set([...group.filter((id) => !this.draining.has(id)), ...spare, ...group])
      return [...target].slice(0, this.copies)
    })
  }

  private startPod(set: KubeObject): void {
    const [id, name] = [idOf(set), `${set.metadata.name}-0`]
    if (this.objects.has(`Pod/${name}`)) return
    const { metadata, spec } = (set.spec as { readonly template: Template }).template
    const { args = [], image } = spec.containers[0] ?? {}
    const has = (text: string) => args.some((word) => new RegExp(text).test(word))
    if (has("rack=nowhere")) return
    // The image "migrating" is a release that refuses to start while a node of an earlier release runs.
    const isBesideOther = [...this.ages.keys()].some((other) => this.imagesById.get(other) !== image)
    const fails = image === "broken" || (image === "migrating" && isBesideOther)
    const runs = !fails && (has("roles=broker") || this.objects.has(`PersistentVolumeClaim/${set.metadata.name}`))
    const status = runs ? { podIP: "192.0.2.1", conditions: [{ type: "Ready", status: "True" }] } : {}
    if (!runs && !fails) return
    this.objects.set(`Pod/${name}`, { kind: "Pod", metadata: { ...metadata, name }, spec, status } as Pod)
    if (!runs) return
    this.ages.set(id, 0)
    this.imagesById.set(id, image)
    this.copies ||= Number(this.objects.get("ConfigMap/mq-nodes")?.data?.copies)
    if (has("roles=.*journal")) this.storing.add(id)
    if (!has("roles=meta")) this.parts.set(id, "observer")
    else if (has("join=false")) this.parts.set(id, "voter")
  }
}
