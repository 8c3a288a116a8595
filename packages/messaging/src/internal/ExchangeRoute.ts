/**
 * Takes the broker's own messages to the node that has their virtual host, on the channel `exchanges/1`.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { readMsgpack, writeMsgpack } from "@effectmq/bytes/Msgpack"
import { ownerNodeOf } from "@effectmq/metadata/core/Groups"
import { hostGroupOf } from "@effectmq/metadata/core/Placement"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as NodeQuestions from "@effectmq/network/NodeQuestions"
import { NodeTransport } from "@effectmq/network/NodeTransport"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import {
  type Content,
  type ExchangeDestination,
  type Exchanges,
  type PublishFailure,
  payloadBytesMax,
  type Sender,
  unavailable
} from "../BrokerPublisher.js"
import { headerBytes } from "../MessageHeaders.js"
import { permissionsOf } from "../senderOf.js"
import type { Time } from "../Time.js"

/** Permissions do not travel: the other node asks its own authorizer. */
type Forwarded = readonly [Omit<Sender, "permissions">, isLimited: boolean, ExchangeDestination, Content]

const answerMsMax = 15_000

const encode = (forwarded: Forwarded): string => {
  const writer = new ByteWriter()
  writeMsgpack(writer, forwarded)
  return writer.view().toString("base64")
}

export const makeExchangeRoute = (local: () => Exchanges | undefined, authorizer: AuthorizerService, time: Time) =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const transport = Option.getOrUndefined(yield* Effect.serviceOption(NodeTransport))
    const here: Exchanges["publish"] = (sender, destination, content, done) => {
      const exchanges = local()
      if (exchanges === undefined) done(unavailable("AMQP does not run on the node that has the virtual host"))
      else exchanges.publish(sender, destination, content, done)
    }
    if (transport === undefined) return here
    const questions = yield* NodeQuestions.make(transport, "exchanges/1", (word, _, answer) => {
      const [from, isLimited, destination, content] = readMsgpack(
        new ByteReader(Buffer.from(word as string, "base64"))
      ) as Forwarded
      const sender = { ...from, permissions: isLimited ? permissionsOf(authorizer, from) : undefined }
      here(sender, destination, { ...content, payload: headerBytes(content.payload ?? "") }, (failure) => answer({ failure }))
    })
    const route: Exchanges["publish"] = (sender, destination, content, done) => {
      const image = metadata.image()
      const home = ownerNodeOf(image, hostGroupOf(image, sender.tenant))
      if (home?.rpcAddress === undefined || home.nodeId === transport.nodeId) return here(sender, destination, content, done)
      const { permissions, ...from } = sender
      const word = encode([from, permissions !== undefined, destination, content])
      if (word.length > payloadBytesMax * 1.5)
        return done({ code: "invalid", reason: "the message is too large for another node" })
      const silent = unavailable(`node ${home.nodeId}, which has the virtual host, does not answer`)
      let isOpen = true
      const finish = (failure: PublishFailure | undefined) => {
        if (!isOpen) return
        isOpen = false
        cancel()
        done(failure)
      }
      const cancel = time.after(answerMsMax, () => finish(silent))
      questions.ask({ nodeId: home.nodeId, address: home.rpcAddress }, word, (answer) =>
        finish(answer === undefined ? silent : (answer as { readonly failure?: PublishFailure }).failure)
      )
    }
    return route
  })
