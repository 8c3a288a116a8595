import static java.util.concurrent.TimeUnit.SECONDS;

import com.rabbitmq.client.amqp.*;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.util.Objects;
import java.util.concurrent.*;

/** RabbitMQ's own client of AMQP 1.0 against the broker on the port args[0]. Prints a line for each thing that works. */
public class RabbitClient {
  static void same(Object found, Object wanted) {
    if (!Objects.equals(found, wanted)) throw new AssertionError(found + " is not " + wanted);
  }

  static Publisher.Status publish(Publisher publisher, Message message) throws Exception {
    CompletableFuture<Publisher.Status> status = new CompletableFuture<>();
    publisher.publish(message, context -> status.complete(context.status()));
    return status.get(30, SECONDS);
  }

  public static void main(String[] args) throws Exception {
    try (Environment environment = new AmqpEnvironmentBuilder().build()) {
      Connection connection = environment.connectionBuilder().uri("amqp://guest:guest@127.0.0.1:" + args[0] + "/%2f").build();
      Management management = connection.management();
      management.exchange("java").type("topic").declare();
      same(management.queue("java").type(Management.QueueType.QUORUM).declare().type(), Management.QueueType.QUORUM);
      management.binding().sourceExchange("java").destinationQueue("java").key("a.*").argument("n", 1).bind();
      Publisher publisher = connection.publisherBuilder().exchange("java").key("a.b").build();
      same(publish(publisher, publisher.message("one".getBytes())), Publisher.Status.ACCEPTED);
      same(management.queueInfo("java").messageCount(), 1L);
      BlockingQueue<String> seen = new LinkedBlockingQueue<>();
      Consumer.MessageHandler handler = (context, message) -> {
        context.accept();
        seen.add(new String(message.body()));
      };
      Consumer consumer = connection.consumerBuilder().queue("java").messageHandler(handler).build();
      same(seen.poll(30, SECONDS), "one");
      consumer.pause();
      consumer.close();
      management.unbind().sourceExchange("java").destinationQueue("java").key("a.*").argument("n", 1).unbind();
      same(publish(publisher, publisher.message()), Publisher.Status.RELEASED);
      System.out.println("ok management, publisher and consumer");

      management.queue("java-stream").type(Management.QueueType.STREAM).declare();
      Publisher writer = connection.publisherBuilder().queue("java-stream").build();
      for (String region : new String[] {"us", "eu"}) publish(writer, writer.message(region.getBytes()).property("region", region));
      connection.consumerBuilder().queue("java-stream").stream().offset(ConsumerBuilder.StreamOffsetSpecification.FIRST)
          .filter().sql("region = 'eu'").stream().builder().messageHandler(handler).build();
      same(seen.poll(30, SECONDS), "eu");
      System.out.println("ok a stream with a SQL filter");

      connection.responderBuilder().requestQueue("java").handler((context, request) -> context.message("pong".getBytes())).build();
      Requester requester = connection.requesterBuilder().requestAddress().queue("java").requester().build();
      same(new String(requester.publish(requester.message("ping".getBytes())).get(30, SECONDS).body()), "pong");
      System.out.println("ok requests by direct reply-to");
    }
  }
}
