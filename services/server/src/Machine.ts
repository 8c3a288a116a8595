/**
 * What a node uses of the machine under it. It is this host, unless a simulation provides another: see docs/tutorials/simulation.md.
 */
import type { Meters } from "@effectmq/metrics/Meters"
import type { ConnectionLimits } from "@effectmq/network/ConnectionLimits"
import type { ListenError } from "@effectmq/network/listeners/ListenError"
import { type Dial, dialSocket } from "@effectmq/network/Dial"
import * as Network from "@effectmq/network/Network"
import type { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import * as SocketNodeTransport from "@effectmq/network/nodes/SocketNodeTransport"
import type { RaftStore, RaftStoreError } from "@effectmq/raft/RaftStore"
import * as SqliteRaftStore from "@effectmq/raft/SqliteRaftStore"
import type { Disk } from "@effectmq/storage/disk/Disk"
import * as NodeDisk from "@effectmq/storage/disk/NodeDisk"
import type { ObjectEngineOptions } from "@effectmq/storage/ObjectEngine"
import type { ObjectStore } from "@effectmq/storage/ObjectStore"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"

export interface MachineService {
  /** The node shares this process with others, and may stop without it. */
  readonly isSimulated?: boolean
  readonly disk: Layer.Layer<Disk>
  /** For clients. */
  readonly network: Layer.Layer<Network.Network, never, ConnectionLimits | Meters>
  nodeTransport(options: SocketNodeTransport.SocketNodeTransportOptions): Layer.Layer<NodeTransport, ListenError, Meters>
  raftStore(options: SqliteRaftStore.SqliteRaftStoreOptions): Layer.Layer<RaftStore, RaftStoreError>
  /** Takes the place of the bucket of `storage.s3.*`. `store` gives a folder of it, and `engineOptions` override those of engine s3. */
  readonly bucket?:
    | { readonly engineOptions?: Partial<ObjectEngineOptions> | undefined; store(folder: string): Layer.Layer<ObjectStore> }
    | undefined
  /** For the connections of mirrors. A simulated machine without it reaches no other cluster. */
  readonly dial?: Dial
  /** Runs an `import()`. */
  load<A>(module: () => Promise<A>): Promise<A>
}

export class Machine extends Context.Reference("@effectmq/server/Machine", {
  defaultValue: (): MachineService => ({
    disk: NodeDisk.layer,
    network: Network.layer,
    nodeTransport: SocketNodeTransport.layer,
    raftStore: SqliteRaftStore.layer,
    dial: dialSocket,
    load: (module) => module()
  })
}) {}

export const adapter = <A, E, R>(choose: (machine: MachineService) => Layer.Layer<A, E, R>): Layer.Layer<A, E, R> =>
  Layer.unwrap(Effect.map(Machine, choose))

export const disk: Layer.Layer<Disk> = adapter((machine) => machine.disk)

export const network: Layer.Layer<Network.Network, never, ConnectionLimits | Meters> = adapter((machine) => machine.network)

export const load = <A>(module: () => Promise<A>): Effect.Effect<A> =>
  Effect.flatMap(Machine, (machine) => Effect.promise(() => machine.load(module)))
