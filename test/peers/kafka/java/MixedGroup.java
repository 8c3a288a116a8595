import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.BooleanSupplier;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** A group moves from the classic protocol to that of KIP-848 and back while records flow. Prints what it sees at each stage. */
public class MixedGroup {
  static final int PARTITIONS = 6;
  static final List<String> read = new CopyOnWriteArrayList<>();
  static final List<Member> members = new ArrayList<>();
  static String servers;
  static int sent = 0;

  static class Member extends Thread {
    final Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", servers, "group.id", "mixed", "auto.offset.reset", "earliest"));
    final boolean byPattern;
    volatile Set<TopicPartition> owned = Set.of();
    volatile boolean isStopped;

    Member(boolean byPattern, Map<String, Object> more) {
      this.byPattern = byPattern;
      config.putAll(more);
      setDaemon(true);
      members.add(this);
      start();
    }

    public void run() {
      try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
        if (byPattern) consumer.subscribe(new SubscriptionPattern("mix.d"));
        else consumer.subscribe(List.of("mixed"));
        while (!isStopped) {
          for (var record : consumer.poll(Duration.ofMillis(100))) read.add(record.value());
          owned = Set.copyOf(consumer.assignment());
        }
      }
    }

    void leave() throws Exception {
      isStopped = true;
      join();
      members.remove(this);
    }
  }

  static void until(BooleanSupplier holds) throws Exception {
    for (long end = System.nanoTime() + 90_000_000_000L; !holds.getAsBoolean(); Thread.sleep(20)) {
      if (System.nanoTime() > end) throw new AssertionError(members.stream().map(one -> one.owned).toList() + " read " + read.size());
    }
  }

  static void stage(Admin admin, Producer<String, String> producer) throws Exception {
    until(() -> members.stream().allMatch(one -> one.owned.size() == PARTITIONS / members.size())
        && members.stream().flatMap(one -> one.owned.stream()).distinct().count() == PARTITIONS);
    for (int index = 0; index < PARTITIONS; index++) producer.send(new ProducerRecord<>("mixed", index, null, "" + sent++));
    until(() -> new HashSet<>(read).size() == sent);
    var group = admin.describeConsumerGroups(List.of("mixed")).all().get().get("mixed");
    System.out.println("stage " + group.type() + " " + group.members().size() + " duplicates " + (read.size() - sent));
  }

  public static void main(String[] args) throws Exception {
    servers = args[0];
    Map<String, Object> common = Map.of("bootstrap.servers", servers);
    Map<String, Object> cooperative = Map.of("heartbeat.interval.ms", 200, "partition.assignment.strategy", CooperativeStickyAssignor.class.getName());
    Map<String, Object> fixed = Map.of("group.protocol", "consumer", "group.instance.id", "fixed");
    try (var admin = Admin.create(common); var producer = new KafkaProducer<>(common, new StringSerializer(), new StringSerializer())) {
      admin.createTopics(List.of(new NewTopic("mixed", PARTITIONS, (short) 1))).all().get();
      new Member(false, cooperative);
      stage(admin, producer);
      var byPattern = new Member(true, Map.of("group.protocol", "consumer"));
      stage(admin, producer);
      var first = new Member(false, fixed);
      stage(admin, producer);
      var owned = first.owned;
      first.leave();
      var second = new Member(false, fixed);
      stage(admin, producer);
      System.out.println("stage static keeps " + owned.equals(second.owned));
      second.leave();
      admin.removeMembersFromConsumerGroup("mixed", new RemoveMembersFromConsumerGroupOptions(List.of(new MemberToRemove("fixed")))).all().get();
      stage(admin, producer);
      byPattern.leave();
      stage(admin, producer);
      members.get(0).leave();
    }
  }
}
