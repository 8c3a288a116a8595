/**
 * How far this node is: what `/health/ready` and `/api/v1/status` answer.
 */
import type { AuthenticationMode, ListenerAddress, Phase } from "@effectmq/schemas/admin/Status"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Stream from "effect/Stream"
import * as Clock from "effect/Clock"

export interface NodeStateService {
  readonly startedAtMs: number
  /** Since then, by a clock that nobody sets. */
  readonly uptimeMs: () => number
  phase: Phase
  /** From the start of the process until it served; 0 before. */
  startMs: number
  /** As it is now: the first user changes it. */
  authentication: () => AuthenticationMode
  /** The names of the services that a user's own parts provide, such as `Authenticator`. */
  replacedParts?: ReadonlyArray<string> | undefined
  /** Each says why the node cannot do its work although it runs; undefined while it can. */
  readonly faults: Array<() => string | undefined>
  /** What the node lacks although it is sound itself, so that a restart would not help. It is unready only if `faults` has this too. */
  degraded?: () => string | undefined
  /** What it waits for before it can serve, as the end of a sentence that begins with "it waits for". */
  waitsFor: () => string | undefined
  readonly listeners: Array<ListenerAddress>
  /** What the other processes of this node answer to a GET; those that do not answer are left out. Absent where there are none. */
  ofProcesses?: ((url: string) => Effect.Effect<ReadonlyArray<string>>) | undefined
  /** Why another process of this node cannot do its work, if one says so in time. */
  faultOfProcesses?: Effect.Effect<string | undefined> | undefined
  /** One pass of the scrub over the Raft store, as `RaftStore.scrub`. Absent on a node without one. */
  metadataScrub?: Stream.Stream<number, { readonly reason: string; readonly message: string }> | undefined
  /** The number of backups that are reading the files of this process. */
  backupCount?: number
  /** Stops the node in order and starts it again in the same process. Absent if nothing would start it again. */
  restart?: ((reason: string) => void) | undefined
  /** Each reads certificates again from their files. */
  readonly certificates?: Array<Effect.Effect<void, { readonly message: string }>>
}

export class NodeState extends Context.Service<NodeState, NodeStateService>()("@effectmq/admin/NodeState") {}

const sinceNow = (): (() => number) => {
  const startedMs = performance.now()
  return () => performance.now() - startedMs
}

export const layer: Layer.Layer<NodeState> = Layer.effect(
  NodeState,
  Effect.map(
    Clock.currentTimeMillis,
    (startedAtMs): NodeStateService => ({
      startedAtMs,
      uptimeMs: sinceNow(),
      phase: "starting",
      startMs: 0,
      authentication: () => "open",
      faults: [],
      waitsFor: () => undefined,
      listeners: [],
      certificates: []
    })
  )
)

/** Only a node that starts waits. */
export const waitsForOf = ({ phase, waitsFor }: NodeStateService): string | undefined =>
  phase === "starting" ? waitsFor() : undefined

/** Why the node cannot do its work; undefined while it can. */
export const faultOf = ({ faults }: NodeStateService): string | undefined => {
  for (const fault of faults) {
    const problem = fault()
    if (problem !== undefined) return problem
  }
  return undefined
}

/** The same, of whichever of its processes. */
export const anyFaultOf = (state: NodeStateService): Effect.Effect<string | undefined> =>
  Effect.suspend(() => {
    const own = faultOf(state)
    return own === undefined && state.faultOfProcesses !== undefined ? state.faultOfProcesses : Effect.succeed(own)
  })
