// Writes "partition:offset" for each record of NAME-in to NAME-out, exactly once. Arguments: bootstrap servers, NAME, streams|classic|consumer.
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

public class Pipeline {
  public static void main(String[] args) {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> die(error));
    Properties config = new Properties();
    config.put("bootstrap.servers", args[0]);
    config.put("request.timeout.ms", "10000");
    config.put("transaction.timeout.ms", "30000");
    if (!args[2].equals("consumer")) config.put("session.timeout.ms", "10000");
    if (args[2].equals("streams")) streams(config, args[1]);
    else plain(config, args[1], args[2]);
  }

  static void die(Throwable error) {
    error.printStackTrace();
    Runtime.getRuntime().halt(1);
  }

  // The key of a record is its partition. Offsets are counted in a store, behind a repartition topic.
  static void streams(Properties config, String name) {
    config.put("application.id", name);
    config.put("processing.guarantee", "exactly_once_v2");
    config.put("statestore.cache.max.bytes", "0");
    config.put("state.dir", "state");
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    StreamsBuilder builder = new StreamsBuilder();
    builder.<String, String>stream(name + "-in")
        .groupBy((key, value) -> key)
        .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
        .toStream()
        .mapValues((key, count) -> key + ":" + (count - 1))
        .to(name + "-out");
    KafkaStreams streams = new KafkaStreams(builder.build(), config);
    streams.setUncaughtExceptionHandler(error -> {
      die(error);
      return null;
    });
    streams.start();
  }

  static void plain(Properties config, String name, String groupProtocol) {
    config.put("transactional.id", name);
    config.put("group.id", name);
    config.put("group.protocol", groupProtocol);
    config.put("auto.offset.reset", "earliest");
    config.put("enable.auto.commit", "false");
    config.put("isolation.level", "read_committed");
    var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    producer.initTransactions();
    consumer.subscribe(List.of(name + "-in"));
    for (int round = 0; ; round++) {
      var records = consumer.poll(Duration.ofMillis(200));
      if (records.isEmpty()) continue;
      for (boolean commits : round % 5 == 0 ? List.of(false, true) : List.of(true)) {
        producer.beginTransaction();
        for (var one : records) producer.send(new ProducerRecord<>(name + "-out", one.partition(), one.key(), one.partition() + ":" + one.offset()));
        producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        producer.flush();
        if (commits) producer.commitTransaction();
        else producer.abortTransaction();
      }
    }
  }
}
