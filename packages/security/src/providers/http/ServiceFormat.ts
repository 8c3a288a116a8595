/**
 * The format of an HTTP service for logins and rights: the requests that it expects, and the meaning of its answers.
 */
import type { Credentials } from "../../Authenticator.js"
import type { Subject } from "../../Authorizer.js"
import type { LoginRule, TopicUse, Verdict } from "../core/LoginRules.js"
import type { HttpRequest } from "../core/RequestTemplate.js"
import type { RemoteOptions } from "../RemoteLogins.js"
import type { HttpAnswer, Send } from "./HttpService.js"

export interface HttpProviderOptions extends RemoteOptions {
  /** The provider's name in chains. Default `http`. */
  readonly name?: string
  readonly format: "rabbitmq" | "emqx"
  /** Default POST. */
  readonly method?: "GET" | "POST"
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** Checks a login. */
  readonly userUrl: string
  /** RabbitMQ's `vhost_path`. With it, a client can be in any tenant that the service allows. */
  readonly vhostUrl?: string | undefined
  /** RabbitMQ's `resource_path`. */
  readonly resourceUrl?: string | undefined
  /** RabbitMQ's `topic_path`, or the URL of EMQX's authorization. */
  readonly topicUrl?: string | undefined
  /** For EMQX's format: the templates of the two bodies. */
  readonly userBody?: Readonly<Record<string, unknown>> | undefined
  readonly topicBody?: Readonly<Record<string, unknown>> | undefined
  /** The tenant of the service's users, unless `vhostUrl` is given. Default `default`. */
  readonly tenant?: string
  /** The authenticators, such as `users`, whose clients' rights the service is not asked about. Default: none. */
  readonly exempt?: ReadonlyArray<string>
  /** How long a login lasts whose answer has rights and no expiry. Default 60; 0 is no limit. */
  readonly grantMinutes?: number
}

/** The part of a login that later decisions need. It travels with the client's connection as JSON, and is not stored. */
export interface Grant {
  readonly listener: string
  readonly commonName?: string | undefined
  /** The client has sent no user name, and is known by its client id. */
  readonly hasNoName?: boolean | undefined
  readonly attributes?: Readonly<Record<string, string>> | undefined
  readonly rules?: ReadonlyArray<LoginRule> | undefined
  readonly allowsAll?: boolean | undefined
}

/** A principal has this role if the service decides its rights. The role is stored with sessions, wills and bindings. */
export const decidedByService = "$http"

export interface Accepted extends Omit<Grant, "listener" | "commonName" | "hasNoName"> {
  readonly groups: ReadonlyArray<string>
  readonly expiresAtMs?: number | undefined
}

type Action = "publish" | "subscribe" | "configure"

export type Use =
  | ({ readonly kind: "topic" } & TopicUse)
  | { readonly kind: "queue" | "exchange"; readonly action: Action; readonly name: string }
  | { readonly kind: "key"; readonly action: Action; readonly exchange: string; readonly key: string }
  | { readonly kind: "host" }

export interface ServiceFormat {
  /** Whether the service is asked for any right after the login. */
  readonly asksRights: boolean
  /**
   * The requests of a login, or undefined if the credentials cannot be sent. `read` gives undefined for a client that the service does not know,
   * and throws `AuthenticationFailed` for one that it refuses. A client that logs in with its certificate has no password.
   */
  logIn(
    credentials: Credentials,
    password: string | undefined
  ): { readonly requests: ReadonlyArray<HttpRequest>; read(send: Send): Promise<Accepted | undefined> } | undefined
  /** The requests that must all be allowed. None: the service has no say. Undefined: the use cannot be sent, and is denied. */
  requestsFor(use: Use, subject: Subject, grant: Grant): ReadonlyArray<HttpRequest> | undefined
  /** Throws if the answer is not one of the format. */
  verdictOf(answer: HttpAnswer): Verdict
}
