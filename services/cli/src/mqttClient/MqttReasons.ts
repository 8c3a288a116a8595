/**
 * MQTT's reason codes in words, with the broker's own explanation if it sent one.
 */
interface Reason {
  readonly words: string
  /** The same client may be accepted again a moment later. */
  readonly isTemporary: boolean
}

const temporary = (words: string): Reason => ({ words, isTemporary: true })
const lasting = (words: string): Reason => ({ words, isTemporary: false })

const reasonByCode: Readonly<Record<number, Reason>> = {
  0: temporary("the broker closed it"),
  // Codes 1 to 5 are those of a CONNACK in MQTT 3.1.1.
  1: lasting("unsupported protocol version"),
  2: lasting("the client id is not accepted"),
  3: temporary("the broker is not available"),
  4: lasting("wrong user name or password"),
  5: lasting("not authorized"),
  128: temporary("unspecified error"),
  129: lasting("malformed packet"),
  130: lasting("protocol error"),
  131: lasting("the broker could not process or store the message"),
  132: lasting("unsupported protocol version"),
  133: lasting("the client id is not accepted"),
  134: lasting("wrong user name or password"),
  135: lasting("not authorized"),
  136: temporary("the broker is not available"),
  137: temporary("the broker is busy"),
  138: lasting("banned"),
  139: temporary("the broker is shutting down"),
  141: temporary("keep alive timeout"),
  142: lasting("another client took over with the same client id"),
  144: lasting("invalid topic name"),
  147: lasting("too many unacknowledged messages"),
  149: lasting("a packet was too large"),
  150: lasting("message rate too high"),
  151: lasting("quota exceeded"),
  152: lasting("disconnected by an administrator"),
  153: lasting("invalid payload"),
  154: lasting("retained messages are not supported"),
  155: lasting("the QoS is not supported"),
  156: lasting("use another broker"),
  157: lasting("the broker has moved"),
  159: temporary("connection rate exceeded")
}

export const mqttReason = (code: number, reasonString?: string): Reason => {
  const { isTemporary, words } = reasonByCode[code] ?? lasting("unknown reason code")
  const name = code === 0 ? words : `${words} (${code})`
  return { isTemporary, words: reasonString === undefined || reasonString === words ? name : `${name}: ${reasonString}` }
}
