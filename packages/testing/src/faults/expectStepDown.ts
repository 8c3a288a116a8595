/**
 * Checks that a node which is cut off from all others sends its clients away in time, so that they can move to the majority.
 */
import { ClientSocket, Disconnected } from "../network/ClientSocket.js"
import type { ClusterNode } from "../cluster/ClusterNode.js"
import type { Run } from "../cluster/Run.js"

const stepDownMsMax = 10_000
const portByProtocol: Readonly<Record<string, number>> = { mqtt: 1883, kafka: 9092, amqp: 5672 }

/** Resolves with `cut`, the end of the cut. */
export const expectStepDown = async (run: Run, node: ClusterNode, cut: Promise<void>): Promise<void> => {
  const { network, nodes, world } = run
  const isLong = await Promise.race([cut.then(() => false), world.sleep(stepDownMsMax).then(() => true)])
  // With fewer than three voters there is no majority to move to. That is also so while one of three is being replaced.
  const mayLackMajority = nodes.length < 3 || run.scenario.faults.some(({ kind }) => kind === "replace")
  if (!isLong || mayLackMajority || !node.roles.includes("broker")) return cut
  let isCut = true
  void cut.then(() => (isCut = false))
  for (const protocol of run.protocols.filter((name) => name in portByProtocol)) {
    const socket = new ClientSocket(world.root, network, node, portByProtocol[protocol] as number, () => undefined)
    const isClosed = await socket.poll(1_000).then(
      () => false,
      (error) => error instanceof Disconnected
    )
    socket.close()
    if (isCut && !isClosed) run.violation(`node ${node.nodeId} is cut off, and still accepts ${protocol} clients`)
  }
  run.count("step-downs judged")
  return cut
}
