/**
 * Opens a connection to a broker on this machine.
 */
import { createConnection } from "node:net"
import { connect } from "node:tls"

const host = "127.0.0.1"

export const dial = (port, isTls = false) =>
  isTls
    ? connect({ host, port, rejectUnauthorized: false, ecdhCurve: "X25519" }).setNoDelay()
    : createConnection({ host, port, noDelay: true })
