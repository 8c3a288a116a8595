/**
 * What a virtual host is made of, as facts: those that are durable are kept in the cluster's metadata, the others live in the memory of
 * their node.
 */
import type { FieldTable } from "../codec/FieldTable.js"
import type { Binding } from "../exchanges/Binding.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { QueuePlacement } from "@effectmq/schemas/rpc/QueueLink"

export interface QueueDefinition {
  readonly name: string
  readonly durable: boolean
  readonly autoDelete: boolean
  readonly arguments: FieldTable
  /** Absent: it is in the shard group of its virtual host. */
  readonly placement?: QueuePlacement | undefined
  /** The metadata give it to a durable queue that has no placement. */
  readonly id?: number | undefined
}

/** Arguments for the objects whose names match; one counts per object: of the highest priority. */
export interface Policy {
  readonly name: string
  /** A regular expression, not anchored. */
  readonly pattern: string
  readonly appliesTo: "all" | "exchanges" | "queues" | "classic_queues" | "quorum_queues" | "streams"
  readonly priority: number
  /** Keys are those of the arguments without `x-`. */
  readonly definition: FieldTable
  /** Of who runs the broker: it caps what arguments and the other policy say. */
  readonly isOperator?: boolean
}

export type Definition =
  | { readonly kind: "exchange"; readonly exchange: ExchangeDeclaration }
  | { readonly kind: "queue"; readonly queue: QueueDefinition }
  | { readonly kind: "binding"; readonly binding: Binding }
  | { readonly kind: "policy"; readonly policy: Policy }

export type DefinitionChange =
  { readonly change: "put"; readonly definition: Definition } | { readonly change: "deleted"; readonly definition: Definition }
