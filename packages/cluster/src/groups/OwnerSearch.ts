/**
 * A primary's choice of the next owner. It asks a broker before it names one, since the metadata do not say who is starting, stopping or cut off.
 */
import { probe } from "@effectmq/journal/remote/ShardServer"
import { canServe } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import type { Readiness } from "@effectmq/schemas/journal/RemoteShards"
import type { ShardGroup } from "@effectmq/schemas/metadata/ShardGroup"
import { Layout } from "../placement/core/Layout.js"

interface Probe {
  /** undefined: it was not reached. */
  readiness: Readiness | undefined
  /** undefined while it is being asked. */
  answeredAtMs: number | undefined
}

const probeAgainMs = 200
/** Then a broker on which the group has failed is better than none. */
const lastResortMs = 1_000
/** Then it may be the primary that is cut off. */
const searchMsMax = 4_000

export class OwnerSearch {
  private readonly probes = new Map<number, Probe>()

  constructor(
    private readonly connect: (nodeId: number, acceptor: NodeLinkAcceptor) => Promise<unknown>,
    private readonly answered: () => void
  ) {}

  /** For a group that is served: the broker that is to have it instead, if that is ready. */
  preferred(image: Image, group: ShardGroup): number | undefined {
    const { broker, owner, primary, target } = group
    if (owner === (broker || primary)) return undefined
    const layout = new Layout(image)
    const wanted = broker || (primary === target[0] ? primary : 0)
    const candidates = canServe(image, wanted) ? [wanted] : layout.isDraining(owner) ? layout.brokers : []
    return candidates.find((nodeId) => this.readinessOf(nodeId, group) === "ready")
  }

  /** For a group whose owner has been gone for so long. `cut-off`: brokers are alive, and none is reached. */
  replacement(image: Image, group: ShardGroup, waitedMs: number): number | "cut-off" | undefined {
    const candidates = new Layout(image).ownersFor(group, group.primary)
    const answers = candidates.map((nodeId) => this.readinessOf(nodeId, group))
    if (answers.includes("ready")) return candidates[answers.indexOf("ready")]
    if (answers.includes("failed") && waitedMs > lastResortMs) return candidates[answers.indexOf("failed")]
    return answers.length > 0 && answers.every((answer) => answer === undefined) && waitedMs > searchMsMax ? "cut-off" : undefined
  }

  /** Its last answer. It is asked again if that is old. */
  private readinessOf(nodeId: number, { groupId, primary }: ShardGroup): Readiness | undefined {
    if (nodeId === primary) return "ready"
    const known = this.probes.get(nodeId)
    if (known !== undefined && performance.now() - (known.answeredAtMs ?? Number.POSITIVE_INFINITY) < probeAgainMs)
      return known.readiness
    const next: Probe = { readiness: known?.readiness === "ready" ? undefined : known?.readiness, answeredAtMs: undefined }
    this.probes.set(nodeId, next)
    const done = (readiness: Readiness | undefined) => {
      Object.assign(next, { readiness, answeredAtMs: performance.now() })
      this.answered()
    }
    this.connect(nodeId, probe(groupId, done)).catch(() => done(undefined))
    return next.readiness
  }
}
