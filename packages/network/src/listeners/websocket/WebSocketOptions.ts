/**
 * What a WebSocket listener answers to.
 */
export interface WebSocketOptions {
  /** Path of the request, with or without a slash at its end. Default `/mqtt`; then one without a path is answered too. */
  readonly path: string
  /** Accepted sub-protocols, the preferred first. Default `mqtt`, `mqttv3.1`. */
  readonly protocols: ReadonlyArray<string>
  /** A client that offers no sub-protocol is refused. Default true: [MQTT-6.0.0-3] wants one. */
  readonly protocolRequired: boolean
  /**
   * Bytes of one message (all its frames); more ends the connection with `frame-too-large`. Default: no limit, because nothing of a
   * message is gathered: the protocol judges the packets in it.
   */
  readonly messageBytesMax: number
  /** Keeps the HTTP request of each connection for its login. Default false, because it costs memory. */
  readonly keepsRequest?: boolean
}

export const defaultWebSocketOptions: WebSocketOptions = {
  path: "/mqtt",
  protocols: ["mqtt", "mqttv3.1"],
  protocolRequired: true,
  messageBytesMax: Number.POSITIVE_INFINITY
}
