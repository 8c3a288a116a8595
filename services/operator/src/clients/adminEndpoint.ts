/**
 * Where the operator sends the admin token and passwords: to the TLS port of a pod that has a certificate, and otherwise to its plain port.
 */
import { X509Certificate } from "node:crypto"
import * as NodeHttpClient from "@effect/platform-node/NodeHttpClient"
import { defaults, environmentNameOf } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import { HttpClient } from "effect/http/HttpClient"
import type { Scope } from "effect/Scope"
import { clientsTlsPath, isLoopback, nodesTlsPath } from "../core/BrokerSettings.js"
import { adminPort } from "../core/Names.js"
import type { KubeObject, Pod } from "../core/Objects.js"
import { brokerContainer } from "../core/Resources.js"
import { RequestFailed } from "./Http.js"

export interface AdminEndpoint {
  readonly url: string
  readonly client: Effect.Effect<HttpClient, never, Scope>
}

export type SecretReader = (name: string) => Effect.Effect<KubeObject | undefined, RequestFailed>

const volumeNamesByCertFile = new Map([
  [`${clientsTlsPath}/tls.crt`, "clients-tls"],
  [`${nodesTlsPath}/tls.crt`, "nodes-tls"]
])

const hostOf = ({ status }: Pod): string => {
  const ip = status?.podIP ?? ""
  return ip.includes(":") ? `[${ip}]` : ip
}

export const plainUrlOf = (pod: Pod): string => `http://${hostOf(pod)}:${adminPort}`

/** A pod keeps the settings with which it was created, while the cluster's spec may have changed since. */
const settingOf = ({ spec }: Pod, key: string): string | undefined => {
  const { args = [], env = [] } = spec?.containers?.find(({ name }) => name === brokerContainer) ?? {}
  const flag = args.findLast((one) => one.startsWith(`${key}=`))
  return flag?.slice(key.length + 1) ?? env.find(({ name }) => name === environmentNameOf(key))?.value
}

/** The certificate names the address that clients use, and not the pod. So the operator trusts that one certificate, under any name. */
const clientTrusting = (certificate: X509Certificate) =>
  Effect.flatMap(
    NodeHttpClient.makeAgent({ ca: certificate.toString(), allowPartialTrustChain: true, checkServerIdentity: () => undefined }),
    (agent) => Effect.provideService(NodeHttpClient.makeNodeHttp, NodeHttpClient.HttpAgent, agent)
  )

export const adminEndpoint = (pod: Pod, readSecret: SecretReader): Effect.Effect<AdminEndpoint, RequestFailed, HttpClient> =>
  Effect.gen(function* () {
    const volumeName = volumeNamesByCertFile.get(settingOf(pod, "admin.tls.certFile") ?? "")
    const name = pod.spec?.volumes?.find((volume) => volume.name === volumeName)?.secret?.secretName
    if (name === undefined || isLoopback(settingOf(pod, "admin.tls.host")))
      return { url: plainUrlOf(pod), client: Effect.succeed(yield* HttpClient) }
    const secret = yield* readSecret(name)
    const certificate = yield* Effect.try({
      try: () => new X509Certificate(secret?.data?.["tls.crt"] ?? ""),
      catch: () => new RequestFailed({ status: 0, message: `the Secret ${name} has no certificate in tls.crt` })
    })
    const port = settingOf(pod, "admin.tls.port") ?? defaults["admin.tls.port"]
    return { url: `https://${hostOf(pod)}:${port}`, client: clientTrusting(certificate) }
  })
