/**
 * Clients that know whether their node runs. They are for scenarios with only planned operations, where a running node disconnects nobody.
 */
import type { ClusterNode } from "../cluster/ClusterNode.js"
import { Disconnected } from "../network/ClientSocket.js"
import type { Client, Run } from "../cluster/Run.js"

/** One connection of a client. */
export interface Stay {
  readonly name: string
  readonly client: Client
  readonly node: ClusterNode
  /** False from the moment at which its node begins to stop or to be removed. */
  isNodeUp(): boolean
  /** False from the moment at which its node begins to be removed. */
  isNodeMember(): boolean
  /** False once the client has left, or its node has begun to stop. */
  isPresent(): boolean
}

/** Chooses among the running brokers. Without a choice, the client tries again later. */
export type NodeChoice = (brokers: ReadonlyArray<ClusterNode>) => ClusterNode | undefined

/** Runs `use` again and again, each time on the node that `choose` gives. The client leaves when `use` returns. */
export const stayOn = (run: Run, name: string, choose: NodeChoice, use: (stay: Stay) => Promise<unknown>): void => {
  let count = 0
  run.client(name, async (client) => {
    const node = choose(run.nodes.filter(({ roles, services }) => roles.includes("broker") && services !== undefined))
    if (node === undefined) return
    const { nodeId, services } = node
    let hasLeft = false
    const stay: Stay = {
      name: `${name}-${++count}`,
      client: { ...client, connect: (port, frameSize) => client.connect(port, frameSize, nodeId) },
      node,
      isNodeMember: () => run.nodes.includes(node),
      isNodeUp: () => node.services === services && stay.isNodeMember(),
      isPresent: () => !hasLeft && stay.isNodeUp()
    }
    try {
      await use(stay)
    } catch (error) {
      if (error instanceof Disconnected && stay.isNodeUp())
        run.violation(`${stay.name} on running node ${nodeId}: ${error.message}`)
      throw error
    } finally {
      hasLeft = true
    }
  })
}

/** A client that takes another random node whenever it returns. */
export const visit = (run: Run, name: string, use: (stay: Stay) => Promise<unknown>): void =>
  stayOn(run, name, (brokers) => (brokers.length === 0 ? undefined : run.random.pick(brokers)), use)

/** A client that uses only the node with this index, which wraps around, and waits while that node is down. */
export const pinTo = (run: Run, name: string, index: number, use: (stay: Stay) => Promise<unknown>): void =>
  stayOn(run, name, (brokers) => brokers.find((node) => node === run.nodes[index % run.nodes.length]), use)
