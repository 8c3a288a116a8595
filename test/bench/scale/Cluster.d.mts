export type Settings = Readonly<Record<string, string | number | boolean>>

export interface BrokerNode {
  readonly mqtt: number
  readonly kafka: number
  readonly amqp: number
  readonly adminPort: number
  log(): string
}

export declare class Cluster {
  static start(options: { readonly size: number; readonly processes?: boolean; readonly settings?: Settings }): Promise<Cluster>
  readonly nodes: ReadonlyArray<BrokerNode>
  readonly pids: ReadonlyArray<number>
  probe(name: "startProfile" | "stopProfile", argument?: string): Promise<unknown>
  stop(): Promise<void>
}
