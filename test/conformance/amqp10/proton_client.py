"""Qpid Proton, unchanged, against the broker at argv[1]. Prints a line for each thing that works."""
import sys
import uuid

from proton import Message, symbol
from proton.handlers import MessagingHandler, TransactionHandler
from proton.reactor import Container
from proton.utils import BlockingConnection, LinkDetached, SyncRequestResponse

url = sys.argv[1]
connection = BlockingConnection(url, heartbeat=4)

sender = connection.create_sender("proton")
receiver = connection.create_receiver("proton", credit=10)
body = {"list": [1, 2.5, None], "id": uuid.uuid4(), "symbol": symbol("s"), "large": b"x" * 300000}
sender.send(Message(body=body, durable=True, subject="s", properties={"n": 1}))
message = receiver.receive(timeout=30)
assert (message.body, message.subject, message.properties) == (body, "s", {"n": 1})
print("ok types and a message of several frames")

receiver.release(delivered=False)
assert not receiver.receive(timeout=30).first_acquirer
receiver.accept()
print("ok release and accept")

try:
    connection.create_receiver("/queues/missing")
except LinkDetached as error:
    assert error.condition == "amqp:not-found"
    print("ok a refused link")

calls = SyncRequestResponse(connection, "proton-requests")
connection.create_sender(calls.reply_to, name="replies").send(Message(body="reply", correlation_id="1"))
assert calls.call(Message(body="request", correlation_id=None)).body == "reply"
print("ok a dynamic reply queue")
receiver.close()


class Transacted(MessagingHandler, TransactionHandler):
    """Sends in a transaction that is aborted, then in one that is committed."""

    def on_start(self, event):
        self.connection = event.container.connect(url)
        self.sender = event.container.create_sender(self.connection, "proton")
        self.bodies = ["aborted", "committed"]
        self.container = event.container

    def on_link_opened(self, event):
        if event.link == self.sender:
            self.container.declare_transaction(self.connection, handler=self)

    def on_transaction_declared(self, event):
        body = self.bodies.pop(0)
        event.transaction.send(self.sender, Message(body=body))
        event.transaction.abort() if body == "aborted" else event.transaction.commit()

    def on_transaction_aborted(self, event):
        self.container.declare_transaction(self.connection, handler=self)

    def on_transaction_committed(self, event):
        self.connection.close()


connection.close()
Container(Transacted()).run()
connection = BlockingConnection(url)
assert connection.create_receiver("proton").receive(timeout=30).body == "committed"
print("ok transactions")
connection.close()
