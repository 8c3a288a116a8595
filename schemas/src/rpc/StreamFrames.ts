/**
 * The frames of a stream between nodes. Each side's messages are numbered from 1 by their order. A frame that does not begin with `streamMark` is one message.
 *
 * | after the mark | then | means |
 * | --- | --- | --- |
 * | 1 | 4 bytes, big endian | the next message has so many bytes, and comes in the following frames |
 * | 2 | 6 bytes, big endian | credit: the receiver is done with the messages up to this number |
 */
export const streamMark = 0xff

export const StreamControl = { announcement: 1, credit: 2 } as const

/** Sent and not credited, from which a sender waits. */
export const streamWindowBytes = 16 * 1024 * 1024
/** What a message counts besides its bytes. */
export const streamOverheadBytes = 64
export const streamMessageBytesMax = 512 * 1024 * 1024
