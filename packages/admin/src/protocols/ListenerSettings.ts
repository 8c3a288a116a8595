/**
 * The options that the listeners of every protocol take from the settings.
 */
import type { ConnectionRate } from "@effectmq/network/listeners/ListenOptions"
import type { ProxyProtocolOptions } from "@effectmq/network/listeners/proxy/ProxyProtocolOptions"
import type { TlsOptions } from "@effectmq/network/listeners/tls/TlsOptions"
import type { ListenerProtocol } from "@effectmq/schemas/config/ListenerKeys"
import type { Settings } from "@effectmq/schemas/config/Settings"

const pem = (file: string | undefined) => (file === undefined ? undefined : { file })

export const tlsOptions = (protocol: ListenerProtocol, settings: Settings): TlsOptions | undefined => {
  const certificate = pem(settings[`${protocol}.tls.certFile`])
  const key = pem(settings[`${protocol}.tls.keyFile`])
  if (certificate === undefined || key === undefined) return undefined
  return {
    certificate,
    key,
    keyPassphrase: settings[`${protocol}.tls.keyPassphrase`],
    clientAuthorities: pem(settings[`${protocol}.tls.caFile`]),
    clientRevocations: pem(settings[`${protocol}.tls.crlFile`]),
    clientCertificate: settings[`${protocol}.tls.clientCertificate`]
  }
}

export const proxyOptions = (protocol: ListenerProtocol, settings: Settings): ProxyProtocolOptions => ({
  mode: settings[`${protocol}.proxy.mode`],
  trustedAddresses: settings[`${protocol}.proxy.trustedAddresses`],
  namesCertificates: settings[`${protocol}.proxy.namesCertificates`]
})

export const connectionRate = (settings: Settings): ConnectionRate | undefined => {
  const perSecond = settings["limits.connectionsPerSecond"]
  return perSecond === 0 ? undefined : { connectionsPerSecond: perSecond, burst: perSecond }
}
