/**
 * Connections from one simulated node to the listeners of another, which it names by their host.
 */
import type { Dial } from "@effectmq/network/Dial"
import type { MemoryNetworkService } from "@effectmq/network/MemoryNetwork"
import { hostOf } from "../sockets/Addresses.js"
import { ClientSocket } from "../network/ClientSocket.js"
import type { Run } from "../cluster/Run.js"

const pollMs = 60_000

export const dialFrom =
  ({ network, nodes }: Run, nodeId: number): Dial =>
  ({ host, port }, handler) => {
    const [from, to] = [nodes.find((node) => node.nodeId === nodeId), nodes.find((node) => hostOf(node.nodeId) === host)]
    if (from === undefined || to === undefined) throw new Error(`there is no host ${host}`)
    // A broker advertises the address that its client came to.
    const listenerOf = (): Pick<MemoryNetworkService, "connect"> | undefined => {
      const listener = to.listenerOf(port)
      return listener && { connect: (_, options) => listener.connect(port, { ...options, localAddress: host }) }
    }
    const listening = { nodeId: to.nodeId, process: to.process, listenerOf }
    const socket = new ClientSocket(from.process, network, listening, port, ({ length }) => length || undefined)
    let isClosed = false
    const receive = async () => {
      while (!isClosed) {
        const chunk = await socket.poll(pollMs)
        if (chunk !== undefined && !isClosed) handler.onData(chunk)
      }
    }
    receive().catch((error) => handler.onClose(error.message))
    return {
      write: (bytes) => socket.write(bytes),
      close: () => {
        isClosed = true
        socket.close()
      }
    }
  }
