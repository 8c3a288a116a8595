/**
 * Which file carries out which method of a channel. basic.publish has a way of its own (`Publishing`).
 */
import type { MethodName } from "../codec/Methods.js"
import type { Handler } from "./Handler.js"
import { accessRequest } from "./methods/accessRequest.js"
import { basicAck, basicNack, basicReject } from "./methods/basicAck.js"
import { basicCancel } from "./methods/basicCancel.js"
import { basicConsume } from "./methods/basicConsume.js"
import { basicGet } from "./methods/basicGet.js"
import { basicQos } from "./methods/basicQos.js"
import { basicRecover, basicRecoverAsync } from "./methods/basicRecover.js"
import { channelClose, channelFlow, channelOpen } from "./methods/channel.js"
import { confirmSelect } from "./methods/confirmSelect.js"
import { exchangeBind, exchangeUnbind } from "./methods/exchangeBind.js"
import { exchangeDeclare } from "./methods/exchangeDeclare.js"
import { exchangeDelete } from "./methods/exchangeDelete.js"
import { queueBind, queueUnbind } from "./methods/queueBind.js"
import { queueDeclare } from "./methods/queueDeclare.js"
import { queueDelete } from "./methods/queueDelete.js"
import { queuePurge } from "./methods/queuePurge.js"
import { txCommit, txRollback, txSelect } from "./methods/tx.js"

export const methodHandlers: { readonly [Name in MethodName]?: Handler<Name> } = {
  "access.request": accessRequest,
  "basic.ack": basicAck,
  "basic.cancel": basicCancel,
  "basic.cancel-ok": () => {},
  "basic.consume": basicConsume,
  "basic.get": basicGet,
  "basic.nack": basicNack,
  "basic.qos": basicQos,
  "basic.recover": basicRecover,
  "basic.recover-async": basicRecoverAsync,
  "basic.reject": basicReject,
  "channel.close": channelClose,
  "channel.close-ok": () => {},
  "channel.flow": channelFlow,
  "channel.open": channelOpen,
  "confirm.select": confirmSelect,
  "exchange.bind": exchangeBind,
  "exchange.declare": exchangeDeclare,
  "exchange.delete": exchangeDelete,
  "exchange.unbind": exchangeUnbind,
  "queue.bind": queueBind,
  "queue.declare": queueDeclare,
  "queue.delete": queueDelete,
  "queue.purge": queuePurge,
  "queue.unbind": queueUnbind,
  "tx.commit": txCommit,
  "tx.rollback": txRollback,
  "tx.select": txSelect
}
