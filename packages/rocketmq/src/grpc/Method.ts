/**
 * A method of the gRPC service.
 */
import type { GrpcCall } from "@effectmq/network/clients/GrpcConnection"
import type * as Effect from "effect/Effect"
import type { Broker } from "../broker/Broker.js"
import type { Client } from "../broker/Clients.js"
import type { GrpcRequest } from "../codec/Protobuf.js"
import type { Refusal } from "../core/Refusal.js"

export interface Exchange {
  readonly broker: Broker
  readonly client: Client
  readonly call: GrpcCall
  /** Sends one response. False where the call is over. */
  send(response: object): boolean
  logOut(): void
}

/** Answers the last response, which is given the status OK unless it has one; undefined: it has sent all. */
export type Method = (request: GrpcRequest, exchange: Exchange) => Effect.Effect<object | undefined, { readonly message: string }>

export const ok = { code: 20000, message: "OK" }

export const statusOf = ({ codes, message }: Refusal) => ({ code: codes.grpc, message })
