import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.*;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/** The classic client: `Classic NAME_SERVER [ACCESS_KEY SECRET_KEY]` prints one line for each case. */
public class Classic {
  static String address;
  static RPCHook hook;
  static DefaultMQProducer producer;

  static Message message(String topic, String body) {
    return new Message(topic, body.getBytes(StandardCharsets.UTF_8));
  }

  static String text(Message message) {
    return new String(message.getBody(), StandardCharsets.UTF_8);
  }

  static <T> List<T> take(BlockingQueue<T> queue, int count) throws Exception {
    var taken = new ArrayList<T>();
    while (taken.size() < count) taken.add(Objects.requireNonNull(queue.poll(90, TimeUnit.SECONDS), "only " + taken));
    return taken;
  }

  /** Delivery is at least once: a rebalance or a late answer repeats a message. */
  static List<String> distinct(BlockingQueue<String> queue, int count) throws Exception {
    var taken = new LinkedHashSet<String>();
    while (taken.size() < count) taken.add(Objects.requireNonNull(queue.poll(90, TimeUnit.SECONDS), "only " + taken));
    return new ArrayList<>(taken);
  }

  static List<String> sorted(List<String> texts) {
    return texts.stream().sorted().toList();
  }

  static DefaultMQPushConsumer consumer(String group) {
    var consumer = new DefaultMQPushConsumer(group, hook, new AllocateMessageQueueAveragely());
    consumer.setNamesrvAddr(address);
    consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
    consumer.setPollNameServerInterval(1000);
    consumer.setHeartbeatBrokerInterval(1000);
    return consumer;
  }

  static BlockingQueue<String> listen(DefaultMQPushConsumer consumer, String topic, MessageSelector selector, Function<MessageExt, String> show)
      throws Exception {
    var seen = new LinkedBlockingQueue<String>();
    consumer.subscribe(topic, selector);
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      messages.forEach(message -> seen.add(show.apply(message)));
      return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
    });
    consumer.start();
    return seen;
  }

  static BlockingQueue<String> listen(String group, String topic) throws Exception {
    return listen(consumer(group), topic, MessageSelector.byTag("*"), Classic::text);
  }

  static Object plain() throws Exception {
    var sent = message("plain", "grüß".repeat(2000));
    sent.setTags("tag");
    sent.setKeys("key");
    sent.setFlag(7);
    sent.putUserProperty("colour", "red");
    var id = producer.send(sent).getMsgId();
    return take(listen(consumer("plain"), "plain", MessageSelector.byTag("*"), got ->
        List.of(text(got).length(), got.getTags(), got.getKeys(), got.getFlag(), got.getUserProperty("colour"), id.equals(got.getMsgId())).toString()), 1);
  }

  static Object batch() throws Exception {
    producer.send(List.of(message("batch", "a"), message("batch", "b")));
    producer.sendOneway(message("batch", "c"));
    return sorted(distinct(listen("batch", "batch"), 3));
  }

  static Object filters() throws Exception {
    for (int number = 0; number < 4; number++) {
      var sent = message("filters", "m" + number);
      sent.setTags("t" + number);
      sent.putUserProperty("n", "" + number);
      producer.send(sent);
    }
    var byTag = listen(consumer("tags"), "filters", MessageSelector.byTag("t0 || t3"), Classic::text);
    var bySql = listen(consumer("sql"), "filters", MessageSelector.bySql("n BETWEEN 1 AND 3 AND TAGS <> 't2' AND other IS NULL"), Classic::text);
    return List.of(sorted(distinct(byTag, 2)), sorted(distinct(bySql, 2)));
  }

  static Object ordered() throws Exception {
    for (int number = 0; number < 5; number++) producer.send(message("ordered", "" + number), (queues, message, key) -> queues.get(1), "key");
    var seen = new LinkedBlockingQueue<String>();
    var consumer = consumer("ordered");
    consumer.subscribe("ordered", "*");
    consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
      var message = messages.get(0);
      seen.add(text(message));
      boolean fails = text(message).equals("2") && message.getReconsumeTimes() == 0;
      return fails ? ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT : ConsumeOrderlyStatus.SUCCESS;
    });
    consumer.start();
    return take(seen, 6);
  }

  static Object delayed() throws Exception {
    var byLevel = message("delayed", "level");
    byLevel.setDelayTimeLevel(1);
    var byTime = message("delayed", "time");
    byTime.setDelayTimeMs(2500);
    producer.send(byLevel);
    producer.send(byTime);
    return sorted(distinct(listen(consumer("delayed"), "delayed", MessageSelector.byTag("*"),
        got -> text(got) + " " + (got.getStoreTimestamp() - got.getBornTimestamp() >= 900)), 2));
  }

  static Object transactions() throws Exception {
    var transactional = new TransactionMQProducer("halves", hook);
    transactional.setNamesrvAddr(address);
    transactional.setSendMsgTimeout(30_000);
    transactional.setHeartbeatBrokerInterval(1000);
    transactional.setTransactionListener(new TransactionListener() {
      public LocalTransactionState executeLocalTransaction(Message message, Object state) {
        return (LocalTransactionState) state;
      }

      public LocalTransactionState checkLocalTransaction(MessageExt message) {
        return text(message).equals("ROLLBACK_MESSAGE") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
      }
    });
    transactional.start();
    for (var state : LocalTransactionState.values()) transactional.sendMessageInTransaction(message("halves", state.name()), state);
    // Apache RocketMQ stores a message twice when two answers to its check-backs overlap.
    return sorted(distinct(listen("halves", "halves"), 2));
  }

  static Object retries() throws Exception {
    producer.send(message("retries", "poison"));
    var seen = new LinkedBlockingQueue<String>();
    var consumer = consumer("retries");
    consumer.setMaxReconsumeTimes(1);
    consumer.subscribe("retries", "*");
    consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
      seen.add(messages.get(0).getTopic() + " " + messages.get(0).getReconsumeTimes());
      context.setDelayLevelWhenNextConsume(1);
      return ConsumeConcurrentlyStatus.RECONSUME_LATER;
    });
    consumer.start();
    return List.of(distinct(seen, 2), take(listen("undertaker", "%DLQ%retries"), 1));
  }

  static Object broadcast() throws Exception {
    producer.send(message("broadcast", "all"));
    var seen = new ArrayList<String>();
    for (var name : List.of("one", "other")) {
      var consumer = consumer("broadcast");
      consumer.setInstanceName(name);
      consumer.setMessageModel(MessageModel.BROADCASTING);
      seen.addAll(take(listen(consumer, "broadcast", MessageSelector.byTag("*"), Classic::text), 1));
    }
    return seen;
  }

  /** Two members of a group: sends to all queues until each member has its own two, and then the second takes over. */
  static Object shared() throws Exception {
    producer.send(message("shared", "first"));
    var members = new ArrayList<DefaultMQPushConsumer>();
    var queuesSeen = new ArrayList<BlockingQueue<String>>();
    for (var name : List.of("left", "right")) {
      var consumer = consumer("shared");
      consumer.setInstanceName(name);
      members.add(consumer);
      queuesSeen.add(listen(consumer, "shared", MessageSelector.byTag("*"), got -> text(got) + "/" + got.getQueueId()));
    }
    var shares = new ArrayList<Object>();
    int round = 0;
    for (int wanted : List.of(2, 4)) {
      while (true) {
        var prefix = ++round + "/";
        for (var queue : producer.fetchPublishMessageQueues("shared")) producer.send(message("shared", "" + round), queue);
        Thread.sleep(1000);
        var counts = queuesSeen.stream().map(seen -> seen.stream().filter(text -> text.startsWith(prefix)).distinct().count()).toList();
        if (counts.equals(List.of(4L - wanted, (long) wanted)) && shares.add(counts)) break;
      }
      members.get(0).shutdown();
    }
    return shares;
  }

  static Object pull() throws Exception {
    var queue = producer.send(message("pull", "first")).getMessageQueue();
    producer.send(message("pull", "second"), queue);
    var consumer = new DefaultLitePullConsumer("pull", hook);
    consumer.setNamesrvAddr(address);
    consumer.setAutoCommit(false);
    consumer.start();
    for (int attempt = 1; ; attempt++) {
      try {
        consumer.assign(consumer.fetchMessageQueues("pull"));
        consumer.seek(queue, 1);
        var bodies = consumer.poll(20_000).stream().map(Classic::text).toList();
        // In the client, a seek races with the pull that `assign` has begun.
        if (bodies.equals(List.of("second")) || attempt >= 4) return List.of(bodies, consumer.offsetForTimestamp(queue, 0L));
      } catch (org.apache.rocketmq.client.exception.MQClientException notRegisteredYet) {
        Thread.sleep(500);
      }
    }
  }

  public static void main(String[] words) throws Exception {
    // The client's threads would keep the process alive.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    address = words[0];
    if (words.length > 1) hook = new AclClientRPCHook(new SessionCredentials(words[1], words[2]));
    producer = new DefaultMQProducer("producers", hook);
    producer.setNamesrvAddr(address);
    producer.setSendMsgTimeout(30_000);
    producer.start();
    // Threads wait only 3 s for each other's route queries, and the first one takes longer in a cold JVM.
    producer.send(message("first", "x"));
    Map<String, Callable<Object>> cases = Map.of("plain", Classic::plain, "batch", Classic::batch, "filters", Classic::filters,
        "ordered", Classic::ordered, "delayed", Classic::delayed, "transactions", Classic::transactions, "retries", Classic::retries,
        "broadcast", Classic::broadcast, "pull", Classic::pull, "shared", Classic::shared);
    var results = new TreeMap<String, Future<Object>>();
    var threads = Executors.newCachedThreadPool();
    cases.forEach((name, run) -> results.put(name, threads.submit(run)));
    for (var result : results.entrySet()) {
      try {
        System.out.println("> " + result.getKey() + " " + result.getValue().get(120, TimeUnit.SECONDS));
      } catch (Exception error) {
        System.out.println("> " + result.getKey() + " " + error);
      }
    }
    Runtime.getRuntime().halt(0);
  }
}
