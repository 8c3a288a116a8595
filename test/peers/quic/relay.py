"""
Carries one MQTT connection between stdin/stdout and a QUIC stream of aioquic.

    relay.py PORT CA_FILE ALPN

SIGUSR1 moves to another source address with a new connection id, as a phone does. SIGUSR2 keeps the id, as after a NAT's rebinding.
Events are lines on stderr.
"""
import asyncio
import os
import signal
import socket
import sys

from aioquic.quic import events
from aioquic.quic.configuration import QuicConfiguration
from aioquic.quic.connection import QuicConnection

port, ca_file, alpn = sys.argv[1:]
server = ("127.0.0.1", int(port))
loop = asyncio.new_event_loop()
quic = QuicConnection(configuration=QuicConfiguration(is_client=True, alpn_protocols=[alpn], cafile=ca_file, server_name="localhost"))
udp = None
timer = None
moves = 0


def say(text):
    print(text, file=sys.stderr, flush=True)


def transmit():
    global timer
    while (event := quic.next_event()) is not None:
        if isinstance(event, events.HandshakeCompleted):
            loop.add_reader(0, on_input)
        elif isinstance(event, events.StreamDataReceived):
            sys.stdout.buffer.write(event.data)
            sys.stdout.buffer.flush()
        elif isinstance(event, events.ConnectionTerminated):
            say(f"closed {event.error_code:#x}")
            loop.stop()
    for datagram, address in quic.datagrams_to_send(loop.time()):
        udp.sendto(datagram, address)
    if timer is not None:
        timer.cancel()
    if quic.get_timer() is not None:
        timer = loop.call_at(quic.get_timer(), on_timer)


def on_timer():
    quic.handle_timer(loop.time())
    transmit()


def on_datagram():
    quic.receive_datagram(*udp.recvfrom(65536), loop.time())
    transmit()


def on_input():
    data = os.read(0, 65536)
    if data:
        quic.send_stream_data(0, data)
    else:
        loop.remove_reader(0)
        quic.close()
    transmit()


def bind():
    global udp
    if udp is not None:
        loop.remove_reader(udp)
        udp.close()
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.bind((f"127.0.0.{moves + 1}", 0))
    loop.add_reader(udp, on_datagram)


def move(with_new_id):
    global moves
    moves += 1
    bind()
    if with_new_id:
        before = quic._peer_cid.cid
        quic.change_connection_id()
        if quic._peer_cid.cid == before:
            say("no spare connection id")
    quic.send_ping(moves)
    transmit()
    say(f"moved {moves}")


loop.add_signal_handler(signal.SIGUSR1, move, True)
loop.add_signal_handler(signal.SIGUSR2, move, False)
bind()
quic.connect(server, loop.time())
transmit()
loop.run_forever()
