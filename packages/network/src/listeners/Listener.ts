/**
 * Listens on a port and gives each connection to a protocol: TCP, TLS, WebSocket, secure WebSocket and QUIC.
 *
 * The listener lives as long as its scope. At its end it takes no more connections, calls `onShutdown` of every handler, waits
 * `drainTimeoutMs` for them to end, and destroys the rest. Errors of single connections never end it.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type * as Context from "effect/Context"
import { Meters } from "@effectmq/metrics/Meters"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { createSecureContext, type SecureContextOptions } from "node:tls"
import type { CloseReason, ConnectionAcceptor, PeerCertificate, TransportKind } from "../connections/Connection.js"
import type { PeerAddress } from "../connections/Carrier.js"
import { type ReservedPlace, reservePlace } from "./reservePlace.js"
import { ConnectionLimits } from "../ConnectionLimits.js"
import { withConnectionDefaults } from "../connections/ConnectionOptions.js"
import { TokenBucket } from "../budgets/core/TokenBucket.js"
import { requestsByConnection } from "./Inlet.js"
import { type HandshakeSettings, makeHandshakeStages } from "./makeHandshakeStages.js"
import { Offload, type OffloadedListener } from "./Offload.js"
import { AcceptGate, type Arrival, type Stage } from "./AcceptGate.js"
import { Admission } from "./Admission.js"
import { readCertificates } from "./tls/Certificates.js"
import { chosenHandles } from "../sockets/chosenHandles.js"
import { ConnectionHome } from "../connections/ConnectionHome.js"
import { InletServer } from "./InletServer.js"
import { ListenerServer, type PortServer } from "./ListenerServer.js"
import { isProxyAmong, makeProxyStage } from "./proxy/ProxyStage.js"
import { type LogLine, RefusalLog } from "./RefusalLog.js"
import { socketFlush } from "../pacing/TickFlush.js"
import { ClientTrust } from "./tls/ClientTrust.js"
import { ListenError, type ListenErrorReason, listenErrorOf, listenPlace } from "./ListenError.js"
import { defaultBacklog, defaultHandshakeTimeoutMs, type ListenerLimits, type AnyListenOptions } from "./ListenOptions.js"
import { TicketSeeds } from "./tls/TicketSeeds.js"
import { logListProblems, whenChanged } from "./tls/TlsCertificates.js"
import type { TlsOptions } from "./tls/TlsOptions.js"
import { defaultWebSocketOptions } from "./websocket/WebSocketOptions.js"

export interface BoundListener {
  /** Distinguishes a further listener from the protocol's default one of the same kind. */
  readonly name?: string | undefined
  readonly kind: TransportKind
  /** Its `kind` is `tls` then, and its port is one of UDP. */
  readonly isQuic?: boolean
  readonly host: string
  /** The port that was bound, also where 0 was asked for. */
  readonly port: number
  /** Connections that the protocol has. */
  connections(): number
  /** Ends all connections in the way in which their protocol announces a shutdown. The listener stays open. */
  dismissClients(): void
  /** Ends each connection for whose client certificate `reasonOf` gives a reason. A listener without TLS lacks this member. */
  readonly reviewCertificates?: (reasonOf: (certificate: PeerCertificate) => CloseReason | undefined) => void
  /** Reserves a place for a connection from another process. Only a plain TCP listener without the PROXY protocol has this member. */
  readonly reserve?: (peer: PeerAddress) => ReservedPlace | undefined
  /** Other limits from now on. */
  configure(limits: ListenerLimits): void
  /** Reads the certificates again for all handshakes to come; what cannot be used leaves the old ones. Without TLS: nothing. */
  readonly reloadCertificates: Effect.Effect<void, ListenError>
}

/** About what a socket takes while it waits for its handshake. */
const arrivalBytes = 4096

/** Whole milliseconds of a clock that does not jump. */
const nowMs = (): number => Math.floor(performance.now())

export const makeLog = (runtime: Context.Context<never>): LogLine => {
  const runFork = Effect.runForkWith(runtime)
  return (level, message, annotations) => {
    const line =
      level === "debug" ? Effect.logDebug(message) : level === "error" ? Effect.logError(message) : Effect.logWarning(message)
    runFork(Effect.annotateLogs(line, annotations))
  }
}

/** The gates that decide whether a socket may come in. The last one passes it to `next`, or to another thread. */
const makeFirstStage = ({ proxyProtocol }: AnyListenOptions, next: Stage, offloaded: OffloadedListener | undefined): Stage => {
  const placed: Stage = (socket, arrival) => {
    if (!arrival.gate.place(arrival)) return
    // Without the PROXY protocol, the server has already asked whether another thread wants this connection.
    if (readsProxyHeader(proxyProtocol) && offloaded?.wantsNext() === true) offloaded.takeSocket(socket, arrival)
    else next(socket, arrival)
  }
  return proxyProtocol === undefined ? placed : makeProxyStage(proxyProtocol, placed)
}

const readsProxyHeader = (options: AnyListenOptions["proxyProtocol"]): boolean => (options?.mode ?? "off") !== "off"

/** Listens until the scope closes. */
export const listen = (
  options: AnyListenOptions,
  acceptor: ConnectionAcceptor
): Effect.Effect<BoundListener, ListenError, Scope | ConnectionLimits | Meters> =>
  Effect.gen(function* () {
    const limits = yield* ConnectionLimits
    const meters = yield* Meters
    const seeds = yield* TicketSeeds
    const log = makeLog(yield* Effect.context<never>())
    const { exclusive = false, host, kind, port, rate, reusePort = false } = options
    const at = { kind, host, port, backlog: options.backlog ?? defaultBacklog, exclusive: exclusive || reusePort, reusePort }
    const refused = (reason: ListenErrorReason) => (cause: unknown) =>
      new ListenError({ ...listenPlace(options), reason, detail: cause instanceof Error ? cause.message : String(cause), cause })
    const checked = <A>(make: () => A) => Effect.try({ try: make, catch: refused("invalid-options") })

    const tlsOptions = kind === "tls" || kind === "wss" || kind === "quic" ? options.tls : undefined
    if (tlsOptions !== undefined) yield* checked(() => checkTlsOptions(tlsOptions))
    const certificates =
      tlsOptions && (yield* Effect.tryPromise({ try: () => readCertificates(tlsOptions), catch: refused("certificate") }))
    if (certificates !== undefined)
      yield* Effect.try({ try: () => createSecureContext(certificates), catch: refused("certificate") })

    const connectionOptions = yield* checked(() => withConnectionDefaults(options))
    const bucket = yield* checked(() => rate && new TokenBucket(rate.connectionsPerSecond, rate.burst))
    const refusals = new RefusalLog(limits, log, `${kind}:${host}:${port}`, options.onRefused)
    const admission = new Admission(limits, bucket)
    const handshakeTimeoutMs = options.handshakeTimeoutMs ?? defaultHandshakeTimeoutMs
    const gate = new AcceptGate(
      admission,
      refusals,
      handshakeTimeoutMs,
      nowMs,
      options.handshakesMax ?? (limits.memoryBudget ?? noBudget).of.arrivals.countOf(arrivalBytes)
    )
    const home = new ConnectionHome(
      kind,
      connectionOptions,
      socketFlush,
      acceptor,
      meters,
      (error, connection) => {
        const detail = error instanceof Error ? (error.stack ?? error.message) : String(error)
        log("error", "a protocol handler threw; closing its connection", { address: connection.remoteAddress, detail })
      },
      limits
    )
    const trust = certificates && new ClientTrust(certificates)
    /** A handshake that began before a reload was verified with the former lists. */
    const admits = (arrival: Arrival): boolean => {
      const isRevoked = trust?.isRevoked(arrival.certificate) === true
      if (isRevoked) gate.refuse(arrival, "client-certificate", "CERT_REVOKED")
      return !isRevoked
    }
    const { applicationProtocols, clientCertificate } = tlsOptions ?? {}
    const settings: HandshakeSettings = {
      handshakeTimeoutMs,
      proxyAddresses: options.proxyProtocol?.trustedAddresses ?? [],
      tls: kind === "quic" ? undefined : certificates && { applicationProtocols, clientCertificate, context: certificates },
      ws: kind === "ws" || kind === "wss" ? { ...defaultWebSocketOptions, ...options.ws } : undefined
    }
    const keepsRequests = settings.ws?.keepsRequest === true
    const stages = yield* checked(() =>
      makeHandshakeStages(settings, {
        home,
        seeds,
        admits,
        onUpgraded: (connection, request) => keepsRequests && requestsByConnection.set(connection, request)
      })
    )
    const mayOffload = kind !== "quic" && !(kind === "tcp" && options.inlet) && !keepsRequests
    const offload = mayOffload ? yield* Offload : undefined
    const offloaded = offload && (yield* offload({ gate, home, settings, seeds, admits }))
    const first = yield* checked(() => makeFirstStage(options, stages.first, offloaded))

    const onAcceptError = (error: Error): void => refusals.refused("accept-error", "", nowMs(), error.message)
    const quic =
      options.kind === "quic" && certificates !== undefined
        ? yield* Effect.tryPromise({
            try: async () => {
              const { QuicServer } = await import("./quic/QuicServer.js")
              return new QuicServer(options, certificates, gate, home, nowMs, onAcceptError)
            },
            catch: refused("other")
          })
        : undefined
    const tls = quic ?? stages.tls
    const inlet =
      options.kind === "tcp" && options.inlet
        ? new InletServer(options.inlet, gate, home, nowMs, isProxyAmong(options.proxyProtocol?.trustedAddresses))
        : undefined
    const takesHandles = (kind === "tcp" || offloaded !== undefined) && inlet === undefined
    const handles = takesHandles && !readsProxyHeader(options.proxyProtocol) ? yield* chosenHandles : undefined
    const server: PortServer =
      quic ?? inlet ?? new ListenerServer(at, gate, home, first, nowMs, onAcceptError, handles, offloaded)
    yield* Effect.acquireRelease(
      Effect.callback<void, ListenError>((resume) => {
        server.begin((error) =>
          resume(
            error === undefined ? Effect.void : Effect.fail(listenErrorOf({ ...at, portSetting: options.portSetting }, error))
          )
        )
      }),
      () => drain(server, connectionOptions.drainTimeoutMs)
    )
    const replaceCertificates = (context: SecureContextOptions): void => {
      tls?.replace(context)
      offloaded?.change({ context })
      if (trust?.replace(context) !== true) return
      home.endAll((connection) => {
        const { peerCertificate: certificate, remoteAddress: address } = connection
        if (trust.isRevoked(certificate)) {
          log("warning", "a client is disconnected, because its certificate was revoked", {
            address,
            subject: certificate?.subject ?? ""
          })
          connection.destroy("certificate-revoked")
        } else if (trust.isInDoubt(certificate)) connection.destroy("closed-by-broker")
      })
    }
    const reloadCertificates =
      tls === undefined || tlsOptions === undefined
        ? Effect.void
        : Effect.tryPromise({
            try: async () => replaceCertificates(await readCertificates(tlsOptions)),
            catch: refused("certificate")
          }).pipe(Effect.andThen(logListProblems(tlsOptions)))
    if (tlsOptions !== undefined) {
      yield* logListProblems(tlsOptions)
      yield* whenChanged(tlsOptions, reloadCertificates)
    }
    const bound = server.boundAddress()
    const configure = (now: ListenerLimits) => {
      admission.configure(now.rate)
      home.configure(now)
      if (stages.webSocket === undefined) return
      stages.webSocket.messageBytesMax = now.messageBytesMax
      offloaded?.change({ messageBytesMax: now.messageBytesMax })
    }
    const reviewCertificates: BoundListener["reviewCertificates"] = (reasonOf) =>
      home.endAll((connection) => {
        const reason = connection.peerCertificate && reasonOf(connection.peerCertificate)
        if (reason !== undefined) connection.destroy(reason)
      })
    const site = handles && (offloaded?.site ?? { handles, onClosed: (address: string) => gate.releasePlaces(address) })
    return {
      ...(tls !== undefined && { reviewCertificates }),
      ...(kind === "tcp" && site !== undefined && { reserve: (peer: PeerAddress) => reservePlace(gate, home, site, peer) }),
      ...listenPlace({ kind, host: bound.address, port: bound.port }),
      connections: () => home.connections.size,
      dismissClients: () => home.dismissAll(),
      configure,
      reloadCertificates
    }
  })

const checkTlsOptions = (options: TlsOptions): void => {
  if ((options.clientCertificate ?? "none") !== "none" && options.clientAuthorities === undefined)
    throw new Error("tls.clientCertificate needs tls.clientAuthorities")
}

const drain = (server: PortServer, drainTimeoutMs: number): Effect.Effect<void> =>
  awaitCallback<void>((resume) => {
    server.stopAccepting()
    server.home.whenEmptyOrAfter(drainTimeoutMs, () => {
      server.finish()
      // A destroyed socket tells its end in a later turn of the event loop.
      server.home.whenEmptyOrAfter(undefined, () => resume(Effect.void))
    })
  })
