/**
 * Who may say, by the PROXY protocol (v1 or v2), that it speaks for another address.
 */
export interface ProxyProtocolOptions {
  /**
   * - `off`: no header is looked for.
   * - `optional`: trusted addresses must begin with a header; all others are taken as they are, whatever they begin with.
   * - `required`: only trusted addresses may connect, and they must begin with a header.
   */
  readonly mode: "off" | "optional" | "required"
  /** Addresses and networks of the proxies: `10.0.0.0/8`, `::1`. Must not be empty unless `off`. */
  readonly trustedAddresses: ReadonlyArray<string>
  /** Whether a version 2 header may name the common name of a client certificate that the proxy has verified. Default false. */
  readonly namesCertificates?: boolean | undefined
}
