/**
 * Load by the remoting protocol, as the classic Java client makes it: JSON headers, one message a request, 32 messages a pull. It is lean, so
 * that the broker is what is measured.
 */
import { once } from "node:events"
import { connect } from "node:net"

export const queues = 4
const usualBody = Buffer.alloc(1024, "x")

export const frameOf = (code, opaque, extFields, content = Buffer.alloc(0)) => {
  const header = Buffer.from(
    JSON.stringify({ code, extFields, flag: 0, language: "JAVA", opaque, serializeTypeCurrentRPC: "JSON", version: 453 })
  )
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(4 + header.length + content.length)
  lengths.writeUInt32BE(header.length, 4)
  return Buffer.concat([lengths, header, content])
}

/** `answered` gets each response's header and body, and gives the next request, if any. Resolves when none is under way. */
const converse = async (port, first, answered) => {
  const socket = connect(port, "127.0.0.1").setNoDelay()
  await once(socket, "connect")
  let underWay = first.length
  let rest = Buffer.alloc(0)
  socket.write(Buffer.concat(first))
  for await (const chunk of socket) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    const next = []
    while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE(0)) {
      const [end, headerEnd] = [4 + rest.readUInt32BE(0), 8 + rest.readUIntBE(5, 3)]
      const request = answered(JSON.parse(rest.toString("utf8", 8, headerEnd)), rest.subarray(headerEnd, end))
      if (request === undefined) underWay--
      else next.push(request)
      rest = rest.subarray(end)
    }
    if (next.length > 0) socket.write(Buffer.concat(next))
    if (underWay === 0) return
  }
  throw new Error("the broker has closed the connection")
}

export const askRoute = (port, topic) => converse(port, [frameOf(105, 0, { topic })], () => undefined)

/** Sends for that long over 4 connections with 64 messages under way on each. Answers how many were stored. */
export const send = async (port, topic, seconds, body = usualBody) => {
  const untilMs = performance.now() + seconds * 1000
  let count = 0
  const sendTo = (queue) => {
    const properties = "UNIQ_KEY\u00017F000001000118B4AAC2000000000000\u0002WAIT\u0001true\u0002TAGS\u0001a\u0002"
    const fields = {
      a: "bench",
      b: topic,
      c: "TBW102",
      d: `${queues}`,
      e: `${queue}`,
      f: "0",
      g: `${Date.now()}`,
      h: "0",
      i: properties,
      j: "0",
      k: "false",
      m: "false"
    }
    const frames = Array.from({ length: 64 }, (_, opaque) => frameOf(310, opaque, fields, body))
    return converse(port, frames, ({ code, opaque, remark }) => {
      // Apache RocketMQ sheds load with these two, and clients send again.
      if (code === 0) count++
      else if (code !== 2 && code !== 10) throw new Error(`send: ${code} ${remark}`)
      return performance.now() < untilMs ? frames[opaque] : undefined
    })
  }
  await Promise.all(Array.from({ length: queues }, (_, queue) => sendTo(queue)))
  return count
}

/** Reads every queue for that long with 4 groups, from its start and again. Answers how many messages came. */
export const consume = async (port, topic, seconds) => {
  const untilMs = performance.now() + seconds * 1000
  let count = 0
  const readAs = (consumerGroup) => {
    const fields = {
      consumerGroup,
      topic,
      maxMsgNums: "32",
      sysFlag: "4",
      commitOffset: "0",
      suspendTimeoutMillis: "0",
      subscription: "*",
      subVersion: "0",
      expressionType: "TAG"
    }
    const pull = (queue, queueOffset) => frameOf(11, queue, { ...fields, queueId: `${queue}`, queueOffset })
    const first = Array.from({ length: queues }, (_, queue) => pull(queue, "0"))
    return converse(port, first, ({ code, extFields, opaque, remark }, messages) => {
      if (code !== 0 && code !== 19 && code !== 2) throw new Error(`pull: ${code} ${remark}`)
      for (let at = 0; at < messages.length; at += messages.readUInt32BE(at)) count++
      return performance.now() < untilMs ? pull(opaque, code === 0 ? extFields.nextBeginOffset : "0") : undefined
    })
  }
  await Promise.all(["a", "b", "c", "d"].map(readAs))
  return count
}
