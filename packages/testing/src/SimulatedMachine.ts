/**
 * What `ClusterSimulation` gives a composition for one start of one node, and what it needs back.
 */
import type { ClusterControl } from "@effectmq/metadata/ClusterControl"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Meters } from "@effectmq/metrics/Meters"
import type { ConnectionLimits } from "@effectmq/network/ConnectionLimits"
import type { Dial } from "@effectmq/network/Dial"
import type { Network } from "@effectmq/network/Network"
import type { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import type { RaftStore } from "@effectmq/raft/RaftStore"
import type { NodeRole } from "@effectmq/schemas/metadata/Node"
import type { Member } from "@effectmq/schemas/raft/Membership"
import type { Ballast } from "@effectmq/storage/disk/Ballast"
import type { Disk } from "@effectmq/storage/disk/Disk"
import type { ObjectEngineOptions } from "@effectmq/storage/ObjectEngine"
import type { ObjectStore } from "@effectmq/storage/ObjectStore"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import type * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"

/** It fits `Machine` of the server. */
export interface SimulatedMachine {
  readonly isSimulated?: boolean
  readonly disk: Layer.Layer<Disk>
  /** Clients come to the usual ports: 1883, 9092 and 5672. */
  readonly network: Layer.Layer<Network, never, ConnectionLimits | Meters>
  nodeTransport(): Layer.Layer<NodeTransport>
  raftStore(options?: { readonly ballast?: Ballast | undefined }): Layer.Layer<RaftStore>
  /** Only in runs with the protocol `s3`. `store` gives a folder of the bucket that all nodes share. */
  readonly bucket?:
    | { readonly engineOptions?: Partial<ObjectEngineOptions> | undefined; store(folder: string): Layer.Layer<ObjectStore> }
    | undefined
  /** Reaches the Kafka listeners of another simulated cluster. Only `simulateMirror` provides it. */
  readonly dial?: Dial
  /** For `import()`, which takes real time. */
  load<A>(module: () => Promise<A>): Promise<A>
}

export interface NodeIdentity {
  readonly nodeId: number
  /** Where other nodes reach it. */
  readonly address: string
  readonly roles: ReadonlyArray<NodeRole>
  /** The nodes with the role `meta` that founded the cluster. Another node with that role joins. */
  readonly founders: ReadonlyArray<Member>
}

/** Through these the simulation acts as an operator, and compares the replicas. */
export type NodeServices = Metadata | Controller | ClusterControl | ShardEngines

export type Composition = ((machine: SimulatedMachine, node: NodeIdentity) => Layer.Layer<NodeServices, unknown>) & {
  /** Called before each run, so it may read files. Its result runs once on a broker, when the cluster has started and has no clients yet. */
  readonly prepare?: () => Promise<Effect.Effect<void, unknown, NodeServices>>
}
