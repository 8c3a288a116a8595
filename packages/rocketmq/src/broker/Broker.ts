/**
 * What all connections of a node share.
 */
import type { Budget } from "@effectmq/runtime/memory/MemoryBudget"
import type { ConsumerRules } from "../consumers/ConsumerPorts.js"
import type { Consumers } from "../consumers/Consumers.js"
import type { Members } from "../consumers/Members.js"
import type { RecordRuns } from "../consumers/RecordRuns.js"
import type { Connection } from "@effectmq/network/connections/Connection"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { InTurn } from "@effectmq/runtime/scheduler/FairQueue"
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { Capacities } from "./Capacities.js"
import type { Client, Clients } from "./Clients.js"
import type { Refusal } from "../core/Refusal.js"
import type { Nodes } from "./Nodes.js"
import type { PendingRequests } from "./PendingRequests.js"
import type { Sender } from "./Sender.js"
import type { Topics } from "./Topics.js"

/** What a request costs of its connection's work budget, apart from unpacking. */
export const workUnitsOf = (requestBytes: number): number => 32 + (requestBytes >> 4)

/** The further cost of a request that runs in a fiber, which often calls another node. */
export const fiberUnits = 512

/** Of a request: a body, and room for the properties of a batch. */
export const requestBytesMax = 16 * 1024 * 1024

export interface Broker {
  readonly settings: Live<Settings>
  readonly budget: Budget
  readonly capacities: Capacities
  readonly clients: Clients
  readonly topics: Topics
  readonly sender: Sender
  readonly consumers: Consumers
  readonly members: Members
  readonly runs: RecordRuns
  readonly rules: ConsumerRules
  readonly nodes: Nodes
  readonly requests: PendingRequests
  readonly metadataPorts: Context.Context<Controller | Metadata>
  readonly delivered: { value: number }
  /** The number of one-way sends that are being stored. */
  readonly oneWaySends: { value: number }
  /** Messages a second, over the last interval. */
  readonly rates: { readonly received: number; readonly delivered: number }
  /** Lets a few searches for keys run at once on this node. */
  readonly inSearchTurn: InTurn
  /** For changes that do not pass the metadata, which are audited there. */
  audit(client: Client, action: string, target: string): void
  /** Runs a request, which may also throw its `Refusal`. Answers how to cancel it; `done` is then not called. */
  run<A>(request: () => Effect.Effect<A, { readonly message: string }>, done: (result: A | Refusal) => void): () => void
  /** The same for a step that is no Effect. */
  attempt<A>(step: () => A): A | Refusal
  /** Counts and logs it. */
  refused(connection: Connection, request: string, reason: string): void
}
