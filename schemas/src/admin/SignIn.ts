/**
 * `/api/v1/sign-in`: `POST` signs somebody in and answers a bearer token, `GET` says who asks, `DELETE` signs them out.
 */
import * as Schema from "effect/Schema"
import { ManagementTag } from "../metadata/AmqpLabels.js"
import { AdminRole } from "../metadata/User.js"

export const SignOnOffer = Schema.Struct({ isOffered: Schema.Boolean })

/** `redirectUri`: the dashboard's own address, ending in a slash. */
export const BeginSignOnBody = Schema.Struct({ redirectUri: Schema.String })

/** The page keeps the rest, goes to `url`, and compares `state` when it is back. */
export const SignOnBegun = Schema.Struct({
  url: Schema.String,
  state: Schema.String,
  nonce: Schema.String,
  verifier: Schema.String
})
export type SignOnBegun = typeof SignOnBegun.Type

const short = Schema.String.check(Schema.isMaxLength(8192))

export const SignOnAnswer = Schema.Struct({ redirectUri: short, code: short, nonce: short, verifier: short })
export type SignOnAnswer = typeof SignOnAnswer.Type

/** The admin token, the name and password of a user who has a role (`tenant:user` outside the default tenant), or the answer of an identity provider. */
export const SignInBody = Schema.Union([
  Schema.Struct({ token: Schema.String }),
  Schema.Struct({ user: Schema.String, password: Schema.String }),
  SignOnAnswer
])

export const Caller = Schema.Struct({
  role: AdminRole,
  /** null where the admin token, or the broker's own machine, speaks for them. */
  user: Schema.NullOr(Schema.String),
  /** Set if the role holds for this tenant alone. */
  tenant: Schema.optional(Schema.String),
  /** Only within RabbitMQ's HTTP API: the caller has no role, whatever `role` says, and may do what this tag allows. */
  tag: Schema.optional(ManagementTag),
  /** When they have to sign in again; null: never. */
  endsAtMs: Schema.NullOr(Schema.Number)
})
export type Caller = typeof Caller.Type

export const SignedIn = Schema.Struct({ ...Caller.fields, token: Schema.String })
export type SignedIn = typeof SignedIn.Type
