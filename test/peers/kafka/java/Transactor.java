import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * A transactional producer that goes on between the commands of the shell. Each transaction writes its number to every partition, and every
 * third is aborted. Arguments: "start", the servers and the topic; "progress"; or "stop", which compares a read_committed consumer's view.
 */
public class Transactor {
  static final List<String> committed = new ArrayList<>();
  static volatile int count;
  static volatile boolean isStopping;
  static volatile Exception failure;
  static Thread thread;
  static String servers, topic;

  static void produce() {
    Map<String, Object> config = Map.of("bootstrap.servers", servers, "transactional.id", topic, "retry.backoff.max.ms", 200);
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      producer.initTransactions();
      for (; !isStopping; count++) {
        producer.beginTransaction();
        for (var one : producer.partitionsFor(topic)) producer.send(new ProducerRecord<>(topic, one.partition(), null, "" + count));
        producer.flush();
        // So that a partition that moves most likely has an open transaction.
        Thread.sleep(200);
        if (count % 3 == 1) producer.abortTransaction();
        else {
          producer.commitTransaction();
          committed.add("" + count);
        }
      }
    } catch (Exception error) {
      failure = error;
    }
  }

  static void compare() {
    Map<String, Object> config = Map.of("bootstrap.servers", servers, "isolation.level", "read_committed");
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      for (var one : consumer.partitionsFor(topic)) {
        consumer.assign(List.of(new TopicPartition(topic, one.partition())));
        consumer.seekToBeginning(consumer.assignment());
        var read = new ArrayList<String>();
        for (long end = System.nanoTime() + 30_000_000_000L; !read.contains(committed.get(committed.size() - 1)) && System.nanoTime() < end; )
          for (var record : consumer.poll(Duration.ofMillis(100))) read.add(record.value());
        if (!read.equals(committed)) throw new AssertionError("partition " + one.partition() + " has " + read + ", not " + committed);
      }
    }
    System.out.println("every partition has the " + committed.size() + " committed transactions");
  }

  public static void main(String[] args) throws Exception {
    if (args[0].equals("start")) {
      servers = args[1];
      topic = args[2];
      (thread = new Thread(Transactor::produce)).start();
    }
    for (int goal = count + 3; count < goal && thread.isAlive(); ) Thread.sleep(20);
    isStopping = args[0].equals("stop");
    if (isStopping) thread.join();
    if (failure != null) throw failure;
    if (isStopping) compare();
  }
}
