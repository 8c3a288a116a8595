/**
 * An outgoing TCP connection sends keep-alive probes after this much silence. They keep it in the tables of firewalls, and they close it
 * about ten seconds later if the peer is gone. The system does not probe while it retransmits, so requests need a time limit too.
 */
export const tcpKeepAliveMs = 10_000
