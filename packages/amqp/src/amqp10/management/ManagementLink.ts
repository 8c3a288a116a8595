/**
 * The link on which a client sends requests to `/management`. They are HTTP over AMQP: `subject` is the method, `to` the path, and the
 * response, whose `subject` is the status, leaves on the link of the same name.
 */
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { packedMessage } from "@effectmq/queues/messages/QueueMessage"
import { messageFormat } from "@effectmq/schemas/record/MessageFormat"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"
import { Amqp10Error } from "../../codec/amqp10/Amqp10Error.js"
import type { Composite } from "../../codec/amqp10/Composite.js"
import { descriptorCodes } from "../../codec/amqp10/generated/Composites.js"
import { readRequest } from "../../codec/amqp10/Request.js"
import { noSections, Property, writeSections } from "../../codec/amqp10/Sections.js"
import { described, nil, pairsOf, string, textOf, type Value } from "../../codec/amqp10/Value.js"
import { writeValue } from "../../codec/amqp10/ValueWriter.js"
import { limits } from "../../codec/amqp10/limits.js"
import { IncomingLink } from "../links/IncomingLink.js"
import type { ReplyLink } from "../links/ReplyLink.js"
import type { LinkSession } from "../Peer.js"
import { manage, type Response } from "./manage.js"

const responseMessage = ({ body = nil, status }: Response, requestId: Value) => {
  const properties: Array<Value> = []
  properties[Property.subject] = string(String(status))
  properties[Property.correlationId] = requestId
  const sections = writeSections({ ...noSections, properties, application: pairsOf(string, { "http:response": string("1.1") }) })
  const writer = new ByteWriter()
  writeValue(writer, described(descriptorCodes.amqpValue, body))
  const facts = { persistent: false, priority: -1, expirationMs: -1, publishedAtMs: 0, format: messageFormat.amqp10 }
  return packedMessage("", "", sections, [writer.view()], facts)
}

export class ManagementLink extends IncomingLink {
  constructor(
    session: LinkSession,
    attach: Composite<"attach">,
    private readonly replyLink: () => ReplyLink | undefined
  ) {
    super(session, attach, limits.requestBytesMax)
  }

  protected receive(bytes: Buffer, start: number, end: number, tag: number): void {
    const { session } = this
    const { body, properties } = readRequest(bytes, start, end)
    const replies = this.replyLink()
    if (replies === undefined) throw new Amqp10Error("amqp:illegal-state", "no link of this name receives from /management")
    const request = { method: textOf(properties[Property.subject]) ?? "", target: textOf(properties[Property.to]) ?? "", body }
    work.units += workUnits.slowMethod
    this.accept(tag)
    session.peer.hold()
    manage(session, request, (response) => {
      if (response instanceof Amqp10Error) session.fail(this, response)
      else if (!replies.reply(responseMessage(response, properties[Property.messageId] ?? nil)))
        session.fail(
          this,
          new Amqp10Error("amqp:resource-limit-exceeded", "too many responses wait for credit: see amqp.waitingRepliesMax")
        )
      session.peer.release()
    })
  }
}
