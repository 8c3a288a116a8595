/**
 * What all connections of a server share.
 */
import type { Live } from "@effectmq/schemas/config/Live"
import type * as Effect from "effect/Effect"
import type { Api, Handler } from "../requests/Api.js"
import type { ApiTable } from "../codec/ApiTable.js"
import type { WireWriter } from "../codec/WireWriter.js"
import type { KafkaOptions } from "../options/KafkaOptions.js"
import type { LoginService } from "../access/Login.js"
import type { SaslService } from "../access/Sasl.js"
import type { UnfinishedRequests } from "./UnfinishedRequests.js"
import type { PacketWatches } from "@effectmq/network/clients/PacketTraces"

/** An API that is answered, and how. */
export interface ServedApi {
  readonly table: ApiTable
  readonly options: Api["options"]
  readonly handler: Handler<ApiTable>
  /** Requests so far. */
  requests: number
}

export interface ServerContext {
  readonly options: Live<KafkaOptions>
  readonly apisByKey: ReadonlyArray<ServedApi | undefined>
  readonly login: LoginService
  readonly sasl: SaslService
  readonly packets?: PacketWatches | undefined
  /** The connections that have ended and still have Produce requests with acks=0 to handle. */
  readonly finishing: Set<object>
  readonly memory: UnfinishedRequests
  /** Lent to whoever writes an answer, for as long as that takes. */
  readonly writer: WireWriter
  /** Runs an Effect that answers all its errors; returns how to stop it. `done` is not called for one that was stopped. */
  run<A>(effect: Effect.Effect<A>, done: (result: A | undefined, died: boolean) => void): () => void
  /** Levels info and warn are bounded for each `address`. */
  log(level: "debug" | "info" | "warn", message: string, fields: Record<string, unknown>): void
}
