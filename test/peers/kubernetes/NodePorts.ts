/**
 * Stands in for kube-proxy: forwards each node port on 127.0.0.1 to a ready pod of its Service.
 */
import { connect, createServer, type Server } from "node:net"
import type { ControlPlane } from "./ControlPlane.js"
import type { Kubelet } from "./Kubelet.js"

export class NodePorts {
  private readonly servers = new Map<number, Server>()
  private routes = new Map<number, { readonly selector: Record<string, string>; readonly targetPort: number }>()
  private turn = 0

  constructor(
    private readonly plane: ControlPlane,
    private readonly kubelet: Kubelet
  ) {}

  async update(): Promise<void> {
    const routes: typeof this.routes = new Map()
    for (const { spec } of await this.plane.list("services")) {
      for (const { nodePort, targetPort } of spec.ports)
        if (nodePort !== undefined) routes.set(nodePort, { selector: spec.selector, targetPort })
    }
    this.routes = routes
    for (const port of routes.keys()) if (!this.servers.has(port)) this.servers.set(port, this.forward(port))
  }

  close(): void {
    for (const server of this.servers.values()) server.close()
  }

  private forward(port: number): Server {
    return createServer({ noDelay: true }, (client) => {
      const route = this.routes.get(port)
      const ready = route === undefined ? [] : this.kubelet.matching(route.selector).filter(({ isReady }) => isReady)
      const chosen = ready[this.turn++ % ready.length]
      if (route === undefined || chosen === undefined) return void client.destroy()
      const pod = connect({ host: chosen.ip, port: route.targetPort, noDelay: true })
      for (const [from, to] of [
        [client, pod],
        [pod, client]
      ] as const)
        from.on("error", () => to.destroy()).pipe(to)
    }).listen(port, "127.0.0.1")
  }
}
