/**
 * What is used of quiche's binding, whose package has no types. null stands for quiche's `Done`; other errors are thrown.
 */
export interface Host {
  readonly host: string
  readonly port: number
}

export interface Config {
  verifyPeer(verify: boolean): void
  setApplicationProtos(names: ReadonlyArray<string>): void
  setMaxIdleTimeout(ms: number): void
  setMaxSendUdpPayloadSize(bytes: number): void
  setInitialMaxStreamsBidi(count: number): void
  setInitialMaxData(bytes: number): void
  setInitialMaxStreamDataBidiLocal(bytes: number): void
  setInitialMaxStreamDataBidiRemote(bytes: number): void
  setMaxStreamWindow(bytes: number): void
  setMaxConnectionWindow(bytes: number): void
  setActiveConnectionIdLimit(count: number): void
  setDisableActiveMigration(isDisabled: boolean): void
}

interface ConnectionError {
  readonly isApp: boolean
  readonly errorCode: number
}

export interface QuicheConnection {
  recv(datagram: Uint8Array, path: { readonly from: Host; readonly to: Host }): number
  send(into: Uint8Array): readonly [length: number, path: { readonly to: Host }] | null
  streamReadable(streamId: number): boolean
  streamRecv(streamId: number, into: Uint8Array): readonly [length: number, isLast: boolean] | null
  streamSend(streamId: number, bytes: Uint8Array, isLast: boolean): number | null
  streamCapacity(streamId: number): number
  /** Milliseconds until `onTimeout` is due. */
  timeout(): number | null
  onTimeout(): void
  sendAckEliciting(): void
  close(isApp: boolean, code: number, reason: Uint8Array): void
  isEstablished(): boolean
  isDraining(): boolean
  isClosed(): boolean
  localError(): ConnectionError | null
  peerError(): ConnectionError | null
  /** DER, the peer's own first. */
  peerCertChain(): ReadonlyArray<Uint8Array> | null
  /** The idle timeout is in milliseconds, and 0 if the peer has none. */
  stats(): { readonly peerMaxIdleTimeout: number }
  pathStats(): ReadonlyArray<{ readonly cwnd: number }>
  pathEventNext(): { readonly type: string } | null
  retiredScidNext(): Uint8Array | null
  sourceCidsLeft(): number
  newSourceCid(id: Uint8Array, resetToken: bigint, retireIfNeeded: boolean): number
}

export interface Header {
  readonly ty: number
  readonly version: number
  readonly dcid: Uint8Array
  readonly scid: Uint8Array
  readonly token?: Uint8Array
}

export interface Quiche {
  readonly MIN_CLIENT_INITIAL_LEN: number
  readonly Type: { readonly Initial: number }
  readonly Header: { fromSlice(datagram: Uint8Array, idBytes: number): Header }
  readonly Config: {
    withBoringSslCtx(
      requiresPeerCertificate: boolean,
      allowsInvalid: boolean,
      authorities?: Uint8Array,
      keys?: ReadonlyArray<Uint8Array>,
      chains?: ReadonlyArray<Uint8Array>
    ): Config
  }
  readonly Connection: {
    accept(id: Uint8Array, originalId: Uint8Array, local: Host, remote: Host, config: Config): QuicheConnection
    connect(serverName: string, id: Uint8Array, local: Host, remote: Host, config: Config): QuicheConnection
  }
  versionIsSupported(version: number): boolean
  negotiateVersion(scid: Uint8Array, dcid: Uint8Array, into: Uint8Array): number
  retry(scid: Uint8Array, dcid: Uint8Array, newId: Uint8Array, token: Uint8Array, version: number, into: Uint8Array): number
}
