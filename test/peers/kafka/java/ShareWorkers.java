import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.serialization.*;

/**
 * Three workers share two partitions. They release the record "again" each time, reject "bad", and accept the rest.
 *
 * No worker may lose a partition while it holds records. The Java client can drop such a partition from its share session, and commitSync then
 * reports NOT_LEADER_OR_FOLLOWER without asking the broker. So the topic is created after all workers have joined, and they leave together.
 */
public class ShareWorkers {
  static final int JOBS = 3000;
  static final List<String> accepted = new CopyOnWriteArrayList<>();
  static final List<String> others = new CopyOnWriteArrayList<>();
  static final Set<String> failures = ConcurrentHashMap.newKeySet();
  static final Phaser finished = new Phaser(3);

  static void work(String servers, int worker) {
    Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", "workers", "share.acknowledgement.mode", "explicit", "max.poll.records", 50,
        "allow.auto.create.topics", false);
    long end = System.nanoTime() + 90_000_000_000L;
    try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("jobs"));
      while ((accepted.size() < JOBS || others.size() < 4) && System.nanoTime() < end) {
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          var type = Map.of("again", AcknowledgeType.RELEASE, "bad", AcknowledgeType.REJECT).getOrDefault(record.value(), AcknowledgeType.ACCEPT);
          consumer.acknowledge(record, type);
          if (type == AcknowledgeType.ACCEPT) accepted.add(record.value());
          else others.add(record.value() + "#" + record.deliveryCount().get());
        }
        consumer.commitSync().forEach((partition, error) -> error.ifPresent(cause -> failures.add("worker " + worker + ", " + partition + ": " + cause)));
      }
      finished.arriveAndAwaitAdvance();
    } finally {
      finished.forceTermination();
    }
  }

  static int memberCount(Admin admin) throws Exception {
    try {
      return admin.describeShareGroups(List.of("workers")).all().get().get("workers").members().size();
    } catch (ExecutionException error) {
      if (error.getCause() instanceof GroupIdNotFoundException) return 0;
      throw error;
    }
  }

  public static void main(String[] args) throws Exception {
    var workers = List.of(0, 1, 2).stream().map(worker -> new Thread(() -> work(args[0], worker))).toList();
    workers.forEach(Thread::start);
    try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", args[0]))) {
      while (memberCount(admin) < workers.size() && !finished.isTerminated()) Thread.sleep(20);
      admin.createTopics(List.of(new NewTopic("jobs", 2, (short) 1))).all().get();
    }
    Map<String, Object> config = Map.of("bootstrap.servers", args[0], "compression.type", "lz4", "batch.size", 500);
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      for (String value : List.of("again", "bad")) producer.send(new ProducerRecord<>("jobs", 0, null, value));
      for (int job = 0; job < JOBS; job++) producer.send(new ProducerRecord<>("jobs", job % 2, null, "" + job));
    }
    for (var worker : workers) worker.join();
    System.out.println("accepted " + accepted.size() + " distinct " + new HashSet<>(accepted).size() + " " + new TreeSet<>(others) + " failures " + failures);
  }
}
