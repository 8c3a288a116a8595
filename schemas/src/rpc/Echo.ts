/**
 * The channel that tests whether a path between two nodes carries large packets. The caller sends one frame, the host sends it back, and the
 * caller closes the link. Release 0.10.0 does not know this channel.
 */
export const echoChannel = "echo/1"

/** It is larger than a jumbo packet, and fits into TCP's first window. */
export const echoBytes = 12 * 1024
