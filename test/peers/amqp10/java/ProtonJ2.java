import static java.util.concurrent.TimeUnit.SECONDS;

import java.io.OutputStream;
import java.util.Objects;
import org.apache.qpid.protonj2.client.*;

/** ProtonJ2's client against the broker on the port args[0]. Prints a line for each thing that works. */
public class ProtonJ2 {
  static void same(Object found, Object wanted) {
    if (!Objects.equals(found, wanted)) throw new AssertionError(found + " is not " + wanted);
  }

  public static void main(String[] args) throws Exception {
    try (Client client = Client.create()) {
      ConnectionOptions options = new ConnectionOptions().user("guest").password("guest");
      Connection connection = client.connect("127.0.0.1", Integer.parseInt(args[0]), options);
      Sender sender = connection.openSender("j2");
      Receiver receiver = connection.openReceiver("j2", new ReceiverOptions().creditWindow(100));
      Tracker last = null;
      for (int n = 0; n < 5000; n++) last = sender.send(Message.create(n).durable(true));
      last.awaitAccepted(30, SECONDS);
      for (int n = 0; n < 5000; n++) same(receiver.receive(30, SECONDS).message().body(), n);
      System.out.println("ok 5000 in order");

      StreamSenderMessage large = connection.openStreamSender("j2").beginMessage();
      try (OutputStream body = large.body()) {
        for (int n = 0; n < 30; n++) body.write(new byte[100_000]);
      }
      large.tracker().awaitAccepted(30, SECONDS);
      same(receiver.receive(30, SECONDS).rawInputStream().readAllBytes().length > 3_000_000, true);
      StreamSenderMessage aborted = connection.openStreamSender("j2").beginMessage();
      OutputStream begun = aborted.body();
      begun.write(new byte[200_000]);
      begun.flush();
      aborted.abort();
      receiver.drain().get(30, SECONDS);
      same(receiver.tryReceive(), null);
      receiver.close();
      System.out.println("ok streamed and aborted messages, and drain");

      Session session = connection.openSession();
      Sender transacted = session.openSender("j2");
      session.beginTransaction();
      transacted.send(Message.create("dropped"));
      session.rollbackTransaction();
      session.beginTransaction();
      transacted.send(Message.create("kept"));
      session.commitTransaction();
      same(connection.openReceiver("j2").receive(30, SECONDS).message().body(), "kept");
      System.out.println("ok transactions");

      Receiver replies = connection.openDynamicReceiver();
      connection.send(Message.create("reply").to(replies.address())).awaitAccepted(30, SECONDS);
      same(replies.receive(30, SECONDS).message().body(), "reply");
      System.out.println("ok a dynamic receiver and the anonymous relay");
    }
  }
}
