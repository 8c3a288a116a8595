/**
 * Takes the broker's own messages to the node that has their virtual host.
 */
import { ClusterContext } from "@effectmq/cluster/ClusterContext"
import { ownerNodeOf } from "@effectmq/metadata/core/placement/Groups"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as NodeRpcBrief from "@effectmq/network/nodes/rpc/NodeRpcBrief"
import { ExchangeRpcs, exchangeChannel } from "@effectmq/schemas/rpc/ExchangeRpcs"
import { NodeTransport } from "@effectmq/network/nodes/NodeTransport"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import { type Content, type Exchanges, type Sender, type PublishFailure, unavailable, writeFailed } from "./BrokerPublisher.js"
import { headerBytes } from "../messages/MessageHeaders.js"
import { permissionsOf } from "./senderOf.js"

const calls = { callTimeoutMs: 15_000, callsMax: 100_000, backOffMsMax: 100 }

/** Unless the other node says that nothing was written, the outcome counts as unknown. */
const fromOtherNode = (failure: PublishFailure | undefined): PublishFailure | undefined =>
  failure?.code === "unavailable"
    ? writeFailed(failure.reason, { isOutcomeUnknown: failure.isOutcomeUnknown !== false })
    : failure

export const makeExchangeRoute = (local: () => Exchanges | undefined, authorizer: AuthorizerService) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const { transport } = yield* ClusterContext
    const here: Exchanges["publish"] = (sender, destination, content, done) => {
      const exchanges = local()
      if (exchanges === undefined) done(unavailable("AMQP does not run on the node that has the virtual host"))
      else exchanges.publish(sender, destination, content, done)
    }
    if (transport === undefined) return here
    const withTransport = Effect.provideService(NodeTransport, transport)
    const served = NodeRpcBrief.serve(
      ExchangeRpcs,
      exchangeChannel,
      {
        PublishToExchange: ({ content, exchange, isLimited, routingKey, sender }, _, answer) => {
          const [from, sent] = [sender as Sender, content as Content]
          const permissions = isLimited ? permissionsOf(authorizer, from) : undefined
          const whole = { ...sent, payload: headerBytes(sent.payload ?? "") }
          here({ ...from, permissions }, { to: "exchange", exchange, routingKey }, whole, (failure) => answer({ failure }))
        }
      },
      calls
    )
    yield* withTransport(served)
    const peers = yield* withTransport(NodeRpcBrief.peers(ExchangeRpcs, exchangeChannel, calls))
    const route: Exchanges["publish"] = (sender, destination, content, done) => {
      const image = metadata.image()
      const home = ownerNodeOf(image, hostGroupOf(image, sender.tenant))
      if (home?.rpcAddress === undefined || home.nodeId === transport.nodeId) return here(sender, destination, content, done)
      const { permissions, ...from } = sender
      const { exchange, routingKey } = destination
      const payload = { sender: from, isLimited: permissions !== undefined, exchange, routingKey, content }
      peers.at({ nodeId: home.nodeId, address: home.rpcAddress })("PublishToExchange", payload, (failure, result) =>
        done(
          failure === undefined
            ? fromOtherNode(result?.failure)
            : writeFailed(`the node that has the virtual host: ${failure.message}`, {
                isOutcomeUnknown: failure.reason !== "unreachable" && failure.reason !== "overloaded"
              })
        )
      )
    }
    return route
  })
