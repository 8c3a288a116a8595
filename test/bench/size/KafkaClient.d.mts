import type { BrokerNode } from "../scale/Cluster.mjs"

export interface Partition {
  readonly topic: string
  readonly index: number
  readonly leaderId: number
}

export interface Coded {
  readonly errorCode: number
}

interface FetchedPartition extends Coded {
  readonly partitionIndex: number
  readonly records: Buffer | null
}

/** The fields of the responses that typed callers read. */
interface Responses {
  readonly Fetch: Coded & {
    readonly sessionId: number
    readonly responses: ReadonlyArray<{ readonly partitions: ReadonlyArray<FetchedPartition> }>
  }
  readonly Produce: { readonly responses: ReadonlyArray<{ readonly partitionResponses: ReadonlyArray<Coded> }> }
}

interface Run {
  readonly nodes: ReadonlyArray<BrokerNode>
  readonly cluster: { readonly nodes: ReadonlyArray<BrokerNode> }
  readonly closers: Array<() => unknown>
}

export declare const checked: <Row extends Coded>(rows: ReadonlyArray<Row>) => ReadonlyArray<Row>

export declare class KafkaClient {
  constructor(run: Run, options?: { readonly tlsPort?: number | undefined })
  call<Name extends keyof Responses>(name: Name, request: object, nodeId?: number, version?: number): Promise<Responses[Name]>
  create(names: ReadonlyArray<string>, partitionCount: number, configs?: Readonly<Record<string, string | number>>): Promise<void>
  partitions(names: ReadonlyArray<string>): Promise<ReadonlyArray<Partition>>
  offsets(partitions: ReadonlyArray<Partition>, timestamp?: number): Promise<ReadonlyArray<Coded & { readonly offset: number }>>
  configureGroup(groupId: string, name: string, value: string | number): Promise<void>
  commit(groupId: string, partitions: ReadonlyArray<Partition>, offset: number): Promise<void>
  delete(names: ReadonlyArray<string>): Promise<void>
  newProducerId(): Promise<number>
}

interface MemberOptions {
  readonly groupId: string
  readonly memberId: string
  readonly subscription: { readonly subscribedTopicNames: ReadonlyArray<string> }
  readonly type: "Consumer" | "Share"
}

export declare class GroupMember {
  constructor(kafka: KafkaClient, options: MemberOptions)
  readonly topicPartitions: ReadonlyArray<{ readonly topicId: string }>
  sendAllFields(): Promise<void>
  untilAssigned(partitionCount: number): Promise<void>
  leave(): Promise<void>
}

interface Acquired {
  readonly acquiredRecords: ReadonlyArray<{ readonly firstOffset: number; readonly lastOffset: number }>
}

export declare class ShareSessions {
  constructor(member: GroupMember, partitions: ReadonlyArray<Partition & { readonly topicId: string }>)
  fetch(options?: { readonly maxRecords?: number; readonly maxWaitMs?: number }): Promise<ReadonlyArray<Acquired>>
  accept(acquired: ReadonlyArray<Acquired>): Promise<unknown>
}
