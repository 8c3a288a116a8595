import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;

/** The 5.x client: `Grpc ENDPOINTS USES_TLS [ACCESS_KEY SECRET_KEY]` prints one line for each case. Topics and groups must exist. */
public class Grpc {
  static final ClientServiceProvider provider = ClientServiceProvider.loadService();
  static ClientConfiguration configuration;
  static Producer producer;

  static MessageBuilder message(String topic, String body) {
    return provider.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
  }

  static String text(MessageView message) {
    return StandardCharsets.UTF_8.decode(message.getBody()).toString();
  }

  static SimpleConsumer simple(String topic, FilterExpression filter) throws Exception {
    return provider.newSimpleConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(topic)
        .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(Map.of(topic, filter)).build();
  }

  static List<MessageView> receive(SimpleConsumer consumer, int count) throws Exception {
    var messages = new ArrayList<MessageView>();
    for (int failures = 0; messages.size() < count; ) {
      try {
        messages.addAll(consumer.receive(16, Duration.ofSeconds(60)));
      } catch (ClientException error) {
        // Apache's proxy reports a late answer of its broker as an error.
        if (++failures > 5) throw error;
        Thread.sleep(1000);
      }
    }
    return messages;
  }

  /** The first delivery of `failing` fails. */
  static List<String> pushed(String topic, String failing, int count) throws Exception {
    var seen = new LinkedBlockingQueue<String>();
    provider.newPushConsumerBuilder().setClientConfiguration(configuration).setConsumerGroup(topic)
        .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setMessageListener(message -> {
          seen.add(text(message) + "/" + message.getDeliveryAttempt());
          return text(message).equals(failing) && message.getDeliveryAttempt() == 1 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
        }).build();
    var taken = new ArrayList<String>();
    while (taken.size() < count) {
      var next = Objects.requireNonNull(seen.poll(100, TimeUnit.SECONDS), "only " + taken);
      if (!taken.contains(next)) taken.add(next);
    }
    return taken;
  }

  static Object simple() throws Exception {
    producer.send(message("g-simple", "no").addProperty("n", "1").build());
    var id = producer.send(message("g-simple", "yes").setTag("tag").setKeys("key").addProperty("n", "2").build()).getMessageId();
    var consumer = simple("g-simple", new FilterExpression("n > 1", FilterExpressionType.SQL92));
    var first = receive(consumer, 1).get(0);
    consumer.changeInvisibleDuration(first, Duration.ofSeconds(1));
    var again = receive(consumer, 1).get(0);
    consumer.ack(again);
    return List.of(text(first), first.getTag().get(), first.getKeys(), first.getProperties().get("n"), id.equals(again.getMessageId()), again.getDeliveryAttempt());
  }

  static Object push() throws Exception {
    producer.send(message("g-push", "x").build());
    return pushed("g-push", "x", 2);
  }

  static Object ordered() throws Exception {
    for (var body : List.of("a", "b", "c")) producer.send(message("g-ordered", body).setMessageGroup("one").build());
    return pushed("g-ordered", "b", 4);
  }

  static Object delayed() throws Exception {
    long dueMs = System.currentTimeMillis() + 3000;
    producer.send(message("g-delayed", "due").setDeliveryTimestamp(dueMs).build());
    return List.of(text(receive(simple("g-delayed", FilterExpression.SUB_ALL), 1).get(0)), System.currentTimeMillis() >= dueMs - 1000);
  }

  static Object transactions() throws Exception {
    for (var body : List.of("rollback", "commit", "open")) {
      var transaction = producer.beginTransaction();
      producer.send(message("g-halves", body).build(), transaction);
      if (body.equals("commit")) transaction.commit();
      if (body.equals("rollback")) transaction.rollback();
    }
    // Apache RocketMQ stores a message twice when a commit and a check-back overlap.
    var consumer = simple("g-halves", FilterExpression.SUB_ALL);
    var bodies = new TreeSet<String>();
    while (bodies.size() < 2) for (var message : receive(consumer, 1)) bodies.add(text(message));
    return bodies;
  }

  public static void main(String[] words) throws Exception {
    // The client's threads would keep the process alive.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    var builder = ClientConfiguration.newBuilder().setEndpoints(words[0]).enableSsl(words[1].equals("true")).setRequestTimeout(Duration.ofSeconds(30));
    if (words.length > 2) builder.setCredentialProvider(new StaticSessionCredentialsProvider(words[2], words[3]));
    configuration = builder.build();
    producer = provider.newProducerBuilder().setClientConfiguration(configuration).setTopics("g-halves")
        .setTransactionChecker(message -> text(message).equals("rollback") ? TransactionResolution.ROLLBACK : TransactionResolution.COMMIT).build();
    Map<String, Callable<Object>> cases = Map.of("simple", Grpc::simple, "push", Grpc::push, "ordered", Grpc::ordered,
        "delayed", Grpc::delayed, "transactions", Grpc::transactions);
    var results = new TreeMap<String, Future<Object>>();
    var threads = Executors.newCachedThreadPool();
    cases.forEach((name, run) -> results.put(name, threads.submit(run)));
    long untilMs = System.currentTimeMillis() + 120_000;
    for (var result : results.entrySet()) {
      try {
        System.out.println("> " + result.getKey() + " " + result.getValue().get(untilMs - System.currentTimeMillis(), TimeUnit.MILLISECONDS));
      } catch (Exception error) {
        System.out.println("> " + result.getKey() + " " + error);
      }
    }
    Runtime.getRuntime().halt(0);
  }
}
