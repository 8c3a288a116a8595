/**
 * An entry of `kafka.listeners`: a further Kafka listener with its own advertised address.
 */
import * as Schema from "effect/Schema"
import { stringWithMessage } from "../json/fields.js"

const Host = Schema.String.check(Schema.isMinLength(1), Schema.isMaxLength(253))
const portFrom = (minimum: number) => Schema.Int.check(Schema.isBetween({ minimum, maximum: 65535 }))

export const NamedKafkaListener = Schema.Struct({
  /** Case does not matter, as in Kafka. Admin clients see the default listeners under the names of Kafka's security protocols. */
  name: stringWithMessage(
    "expected at most 32 letters, digits, - and _, and not the name of a security protocol such as PLAINTEXT",
    Schema.isPattern(/^(?!(sasl_)?(plaintext|ssl)$)[\w-]{1,32}$/i)
  ),
  host: Schema.optional(Host),
  /** 0 lets the system choose. */
  port: portFrom(0),
  /** Whether the listener uses TLS, with the certificates of `kafka.tls.*`. */
  tls: Schema.optional(Schema.Boolean),
  advertisedHost: Schema.optional(Host),
  advertisedPort: Schema.optional(portFrom(1))
})
export type NamedKafkaListener = typeof NamedKafkaListener.Type
