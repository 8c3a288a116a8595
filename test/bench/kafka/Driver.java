import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's perf tools one after another in one JVM, so that the client is warm. A command is a line of words separated by tabs.
 * Its output ends with the line "done" or "failed".
 */
public class Driver {
  public static void main(String[] none) throws Exception {
    Exit.setExitProcedure((code, message) -> {
      throw new IllegalStateException("the tool ended with " + code + ": " + message);
    });
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      var words = line.split("\t");
      try {
        run(words[0], Arrays.copyOfRange(words, 1, words.length));
        System.out.println("\ndone");
      } catch (Throwable error) {
        error.printStackTrace(System.out);
        System.out.println("\nfailed");
      }
    }
  }

  static void run(String command, String[] args) throws Exception {
    switch (command) {
      case "create", "delete" -> administer(command, args);
      case "latency" -> latency(args[0], args[1], Integer.parseInt(args[2]));
      case "keyed" -> keyed(args[0], args[1], Integer.parseInt(args[2]));
      case "transactions" -> transactions(args[0], args[1], Integer.parseInt(args[2]));
      case "shares" -> shares(args[0], args[1], Integer.parseInt(args[2]));
      case "touch" -> touch(args[0], args[1]);
      case "failover" -> failover(args[0], args[1], args[2], args[3].split(","));
      default -> Class.forName("org.apache.kafka.tools." + command).getMethod("main", String[].class).invoke(null, (Object) args);
    }
  }

  static Properties properties(String server, String... pairs) {
    var properties = new Properties();
    properties.put("bootstrap.servers", server);
    for (int at = 0; at < pairs.length; at += 2) properties.put(pairs[at], pairs[at + 1]);
    return properties;
  }

  static KafkaProducer<byte[], byte[]> producer(String server, String... pairs) {
    return new KafkaProducer<>(properties(server, pairs), new ByteArraySerializer(), new ByteArraySerializer());
  }

  /** Arguments: the server, the topic, and for a new topic its partitions, its replicas and its configs as names and values. */
  static void administer(String command, String[] args) throws Exception {
    try (var admin = Admin.create(properties(args[0]))) {
      if (command.equals("delete")) admin.deleteTopics(List.of(args[1])).all().get();
      else {
        var configs = new HashMap<String, String>();
        for (int at = 4; at < args.length; at += 2) configs.put(args[at], args[at + 1]);
        admin.createTopics(List.of(new NewTopic(args[1], Integer.parseInt(args[2]), Short.parseShort(args[3])).configs(configs))).all().get();
        awaitLeaders(admin, args[1], Integer.parseInt(args[2]));
      }
    }
  }

  /**
   * Apache Kafka confirms a new topic before its partitions accept records. If it refuses an idempotent producer's first batch and stores the
   * second, the first is out of sequence and is retried until it times out.
   */
  static void awaitLeaders(Admin admin, String topic, int partitions) throws Exception {
    var ends = new HashMap<TopicPartition, OffsetSpec>();
    for (int index = 0; index < partitions; index++) ends.put(new TopicPartition(topic, index), OffsetSpec.latest());
    for (int attempt = 1; ; attempt++) {
      try {
        admin.listOffsets(ends).all().get();
        return;
      } catch (ExecutionException error) {
        if (attempt == 100 || !(error.getCause() instanceof RetriableException)) throw error;
        Thread.sleep(100);
      }
    }
  }

  /** Stores a record in each partition. */
  static void touch(String server, String topic) throws Exception {
    try (var producer = producer(server)) {
      var partitions = producer.partitionsFor(topic).stream();
      var sent = partitions.map(one -> producer.send(new ProducerRecord<>(topic, one.partition(), null, new byte[1000]))).toList();
      for (var one : sent) one.get();
    }
  }

  /** The longest wait for an acknowledgement, in ms, after the leader got the signal. `pids` are those of the nodes 1, 2, ... */
  static void failover(String servers, String topic, String signal, String[] pids) throws Exception {
    try (var producer = producer(servers, "linger.ms", "0", "request.timeout.ms", "1000", "retry.backoff.max.ms", "100",
        "socket.connection.setup.timeout.ms", "1000", "socket.connection.setup.timeout.max.ms", "1000")) {
      long longest = 0;
      for (int index = 0; index < 300; index++) {
        if (index == 200) {
          var pid = pids[producer.partitionsFor(topic).get(0).leader().id() - 1];
          if (new ProcessBuilder("sh", "-c", "kill -" + signal + " " + pid).start().waitFor() != 0) throw new IllegalStateException("no signal");
          longest = 0;
        }
        long begin = System.nanoTime();
        producer.send(new ProducerRecord<>(topic, new byte[100])).get();
        longest = Math.max(longest, System.nanoTime() - begin);
      }
      System.out.println(longest / 1e6);
    }
  }

  /** The loop of Kafka's EndToEndLatency, which rounds its percentiles down to whole milliseconds. */
  static void latency(String server, String topic, int count) throws Exception {
    var settings = properties(server, "auto.offset.reset", "earliest", "fetch.max.wait.ms", "0");
    try (var producer = producer(server, "linger.ms", "0");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.assign(List.of(new TopicPartition(topic, 0)));
      var nanos = new long[count];
      for (int index = 0; index < count; index++) {
        long begin = System.nanoTime();
        producer.send(new ProducerRecord<>(topic, new byte[100])).get();
        if (consumer.poll(Duration.ofSeconds(60)).count() != 1) throw new IllegalStateException("the record did not arrive");
        nanos[index] = System.nanoTime() - begin;
      }
      Arrays.sort(nanos);
      System.out.println(nanos[count * 99 / 100] / 1e6);
    }
  }

  /** How many JSON events with keys of their own an idempotent producer sends in a second, with lz4. ProducerPerformance sends no keys. */
  static void keyed(String server, String topic, int count) throws Exception {
    var random = new Random(1);
    var events = new byte[4096][];
    for (int index = 0; index < events.length; index++) {
      var text = new StringBuilder();
      while (text.length() < 240) text.append("{\"order\":").append(random.nextInt(1_000_000_000)).append(",\"state\":\"shipped\"},");
      events[index] = text.substring(0, 240).getBytes();
    }
    var failure = new AtomicReference<Exception>();
    try (var producer = producer(server, "acks", "all", "enable.idempotence", "true", "compression.type", "lz4")) {
      producer.partitionsFor(topic);
      long begin = System.nanoTime();
      for (int index = 0; index < count; index++) {
        var key = Long.toHexString(random.nextLong()).getBytes();
        producer.send(new ProducerRecord<>(topic, key, events[index % events.length]), (sent, error) -> failure.compareAndSet(null, error));
      }
      producer.flush();
      if (failure.get() != null) throw failure.get();
      System.out.println(count / ((System.nanoTime() - begin) / 1e9));
    }
  }

  /** How many transactions of 100 records commit in a second. ProducerPerformance ends a transaction only by time. */
  static void transactions(String server, String topic, int count) {
    try (var producer = producer(server, "transactional.id", topic)) {
      producer.initTransactions();
      long begin = System.nanoTime();
      for (int index = 0; index < count; index++) {
        producer.beginTransaction();
        for (int record = 0; record < 100; record++) producer.send(new ProducerRecord<>(topic, new byte[100]));
        producer.commitTransaction();
      }
      System.out.println(count / ((System.nanoTime() - begin) / 1e9));
    }
  }

  /**
   * How many records a new share group of 10 accepts in a second, from when every member has had its first. ShareConsumerPerformance also counts
   * the time that joining takes.
   */
  static void shares(String server, String topic, int count) throws Exception {
    var group = UUID.randomUUID().toString();
    try (var admin = Admin.create(properties(server))) {
      var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(earliest))).all().get();
    }
    var accepted = new AtomicLong();
    long[] begin = new long[2];
    var end = new AtomicLong();
    var joined = new CyclicBarrier(10, () -> {
      begin[0] = System.nanoTime();
      begin[1] = accepted.get();
    });
    Callable<Void> member = () -> {
      try (var consumer = new KafkaShareConsumer<>(properties(server, "group.id", group), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
        consumer.subscribe(List.of(topic));
        int first = 0;
        while (first == 0) first = consumer.poll(Duration.ofMillis(100)).count();
        consumer.commitSync();
        accepted.addAndGet(first);
        joined.await();
        while (accepted.addAndGet(consumer.poll(Duration.ofMillis(100)).count()) < count) {}
        end.compareAndSet(0, System.nanoTime());
      }
      return null;
    };
    var threads = Executors.newCachedThreadPool();
    for (var one : threads.invokeAll(Collections.nCopies(joined.getParties(), member))) one.get();
    threads.shutdown();
    System.out.println((count - begin[1]) / ((end.get() - begin[0]) / 1e9));
  }
}
