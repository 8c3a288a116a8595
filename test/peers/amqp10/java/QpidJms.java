import jakarta.jms.*;
import java.util.Objects;
import org.apache.qpid.jms.JmsConnectionFactory;

/** Qpid JMS against the broker on the port args[0]. Prints a line for each thing that works. */
public class QpidJms {
  static void same(Object found, Object wanted) {
    if (!Objects.equals(found, wanted)) throw new AssertionError(found + " is not " + wanted);
  }

  static String text(MessageConsumer consumer) throws JMSException {
    return ((TextMessage) consumer.receive(30_000)).getText();
  }

  interface Act {
    void run() throws JMSException;
  }

  static void refused(Act act) {
    try {
      act.run();
    } catch (JMSException error) {
      if (error.getMessage().contains("amqp:not-implemented")) return;
      throw new AssertionError(error);
    }
    throw new AssertionError("it was not refused");
  }

  public static void main(String[] args) throws Exception {
    try (Connection connection = new JmsConnectionFactory("amqp://127.0.0.1:" + args[0]).createConnection("guest", "guest")) {
      connection.start();
      Session session = connection.createSession(Session.AUTO_ACKNOWLEDGE);
      Queue queue = session.createQueue("jms");
      MessageProducer anonymous = session.createProducer(null);
      MessageConsumer consumer = session.createConsumer(queue);
      MapMessage map = session.createMapMessage();
      map.setLong("n", 7);
      map.setStringProperty("colour", "red");
      map.setJMSCorrelationID("c");
      anonymous.send(queue, map);
      anonymous.send(queue, session.createObjectMessage("object"));
      anonymous.send(queue, session.createMessage());
      MapMessage got = (MapMessage) consumer.receive(30_000);
      same(got.getLong("n") + got.getStringProperty("colour") + got.getJMSCorrelationID() + got.getJMSDestination(), "7redcjms");
      same(got.getJMSMessageID(), map.getJMSMessageID());
      same(((ObjectMessage) consumer.receive(30_000)).getObject(), "object");
      same(consumer.receive(30_000).getBody(Object.class), null);
      same(consumer.receiveNoWait(), null);
      consumer.close();
      System.out.println("ok message types");

      Session transacted = connection.createSession(Session.SESSION_TRANSACTED);
      MessageProducer producer = transacted.createProducer(queue);
      producer.send(transacted.createTextMessage("dropped"));
      transacted.rollback();
      for (String body : new String[] {"1", "2"}) producer.send(transacted.createTextMessage(body));
      transacted.commit();
      MessageConsumer worker = transacted.createConsumer(queue);
      same(text(worker), "1");
      transacted.rollback();
      TextMessage again = (TextMessage) worker.receive(30_000);
      same(again.getText() + again.getJMSRedelivered(), "1true");
      TextMessage second = (TextMessage) worker.receive(30_000);
      same(second.getText() + second.getJMSRedelivered(), "2false");
      Queue results = session.createQueue("jms-results");
      MessageConsumer reader = session.createConsumer(results);
      transacted.createProducer(results).send(transacted.createTextMessage("result"));
      same(reader.receiveNoWait(), null);
      transacted.commit();
      same(text(reader), "result");
      transacted.close();
      consumer = session.createConsumer(queue);
      same(consumer.receiveNoWait(), null);
      consumer.close();
      System.out.println("ok a transacted session");

      Session manual = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
      anonymous.send(queue, session.createTextMessage("unacknowledged"));
      same(text(manual.createConsumer(queue)), "unacknowledged");
      manual.close();
      same(session.createConsumer(queue).receive(30_000).getJMSRedelivered(), true);
      System.out.println("ok redelivery");

      TemporaryQueue replies = session.createTemporaryQueue();
      Message request = session.createMessage();
      request.setJMSReplyTo(replies);
      anonymous.send(results, request);
      session.createProducer(reader.receive(30_000).getJMSReplyTo()).send(session.createTextMessage("reply"));
      try (MessageConsumer waiting = session.createConsumer(replies)) {
        same(text(waiting), "reply");
      }
      replies.delete();
      System.out.println("ok a temporary queue");

      Topic topic = session.createTopic("news.sport");
      MessageConsumer exact = session.createConsumer(topic);
      MessageConsumer all = session.createConsumer(session.createTopic("news.#"));
      session.createProducer(topic).send(session.createTextMessage("goal"));
      anonymous.send(topic, session.createTextMessage("end"));
      same(text(exact) + text(exact) + text(all) + text(all), "goalendgoalend");
      System.out.println("ok topics");

      refused(() -> session.createConsumer(queue, "colour = 'red'"));
      refused(() -> session.createBrowser(queue).getEnumeration());
      refused(session::createTemporaryTopic);
      System.out.println("ok refusals");
    }
  }
}
