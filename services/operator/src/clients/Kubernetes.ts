/**
 * The few calls of the Kubernetes API that the operator needs, in its own namespace and as its service account.
 */
import { FileSystem } from "effect/FileSystem"
import * as NodeHttpClient from "@effect/platform-node/NodeHttpClient"
import * as Config from "effect/Config"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { isDeleted, type Kind, type KubeObject, kinds } from "../core/Objects.js"
import { type JsonRequest, orMissing, RequestFailed, requestJson } from "./Http.js"

type Call<A = unknown> = Effect.Effect<A, RequestFailed>

export interface KubernetesService {
  readonly namespace: string
  /** The primary address family of the cluster is IPv6. */
  readonly isIpv6: boolean
  readonly isNamespaceDeleted: Call<boolean>
  list<A extends KubeObject>(kind: Kind, labelSelector?: string): Call<ReadonlyArray<A>>
  /** The values of a Secret come decoded. */
  get<A extends KubeObject>(kind: Kind, name: string): Call<A | undefined>
  /** Server-side apply. The values of a Secret are given decoded. */
  apply(object: KubeObject): Call
  /** Creates an object without a resource version, and replaces one with it. 409 if somebody else was first. */
  save<A extends KubeObject>(object: A): Call
  /** A JSON merge patch. */
  patch(object: KubeObject, patch: object, subresource?: "status"): Call
  remove(object: KubeObject): Call
}

export class Kubernetes extends Context.Service<Kubernetes, KubernetesService>()("@effectmq/operator/clients/Kubernetes") {}

const timeoutMs = 10_000
const pageSize = 500

const recoded = (secret: KubeObject, from: BufferEncoding, to: BufferEncoding): KubeObject => ({
  ...secret,
  data: Object.fromEntries(Object.entries(secret.data ?? {}).map(([key, value]) => [key, Buffer.from(value, from).toString(to)]))
})

const make = Effect.gen(function* () {
  const files = yield* FileSystem
  const folder = yield* Config.withDefault(Config.String("SERVICE_ACCOUNT_DIR"), "/var/run/secrets/kubernetes.io/serviceaccount")
  const [host, port] = yield* Config.all([Config.String("KUBERNETES_SERVICE_HOST"), Config.Port("KUBERNETES_SERVICE_PORT")])
  const namespace = yield* files.readFileString(`${folder}/namespace`)
  const agent = yield* NodeHttpClient.makeAgent({ ca: yield* files.readFileString(`${folder}/ca.crt`), keepAlive: true })
  // Effect's Layer would be shared with the client for the brokers, which does not trust this authority.
  const client = yield* Effect.provideService(NodeHttpClient.makeNodeHttp, NodeHttpClient.HttpAgent, agent)
  const server = `https://${host.includes(":") ? `[${host}]` : host}:${port}`
  // The kubelet renews it.
  const readToken = Effect.mapError(
    files.readFileString(`${folder}/token`),
    ({ message }) => new RequestFailed({ status: 0, message })
  )

  const send = (method: JsonRequest["method"], kind: Kind, rest: string, body?: object, contentType?: string) => {
    const [version, plural] = kinds[kind]
    const url = `${server}/${version === "v1" ? "api" : "apis"}/${version}/namespaces/${namespace}/${plural}${rest}`
    return Effect.flatMap(readToken, (token) => requestJson(client, { method, url, token, body, contentType, timeoutMs }))
  }
  const at = (name: string) => `/${encodeURIComponent(name)}`
  const whole = (object: KubeObject) => ({ apiVersion: kinds[object.kind][0], ...object })

  const service: KubernetesService = {
    namespace,
    isIpv6: host.includes(":"),
    isNamespaceDeleted: readToken.pipe(
      Effect.flatMap((token) =>
        requestJson(client, { method: "GET", url: `${server}/api/v1/namespaces/${namespace}`, token, timeoutMs })
      ),
      Effect.map((found) => isDeleted(found as KubeObject))
    ),
    list: <A extends KubeObject>(kind: Kind, labelSelector = "") =>
      Effect.gen(function* () {
        const all: Array<A> = []
        let next = ""
        do {
          const query = new URLSearchParams({ labelSelector, limit: String(pageSize), continue: next })
          const page = (yield* send("GET", kind, `?${query}`)) as {
            readonly items: ReadonlyArray<A>
            readonly metadata: { readonly continue?: string }
          }
          all.push(...page.items.map((item) => ({ ...item, kind })))
          next = page.metadata.continue ?? ""
        } while (next !== "")
        return all
      }),
    get: <A extends KubeObject>(kind: Kind, name: string) =>
      orMissing(
        Effect.map(
          send("GET", kind, at(name)),
          (found) => (kind === "Secret" ? recoded(found as KubeObject, "base64", "utf8") : found) as A
        )
      ),
    apply: (object) =>
      send(
        "PATCH",
        object.kind,
        `${at(object.metadata.name)}?fieldManager=effectmq-operator&force=true`,
        whole(object.kind === "Secret" && object.data !== undefined ? recoded(object, "utf8", "base64") : object),
        "application/apply-patch+yaml"
      ),
    save: (object) =>
      object.metadata.resourceVersion === undefined
        ? send("POST", object.kind, "", whole(object))
        : send("PUT", object.kind, at(object.metadata.name), whole(object)),
    patch: ({ kind, metadata }, patch, subresource) =>
      orMissing(
        send(
          "PATCH",
          kind,
          `${at(metadata.name)}${subresource === undefined ? "" : `/${subresource}`}`,
          patch,
          "application/merge-patch+json"
        )
      ),
    remove: ({ kind, metadata: { name, uid } }) =>
      orMissing(send("DELETE", kind, at(name), { preconditions: { uid }, propagationPolicy: "Background" }))
  }
  return service
})

/** Inside a pod. */
export const layer = Layer.effect(Kubernetes, make)
