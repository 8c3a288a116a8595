// Reads the topic "orders" as a group, prints "partition offset" for each record, and commits. Arguments: bootstrap servers, group, count.
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class Reader {
  public static void main(String[] args) {
    Map<String, Object> config = Map.of(
        "bootstrap.servers", args[0], "group.id", args[1], "auto.offset.reset", "earliest", "enable.auto.commit", "false");
    var lines = new StringBuilder();
    try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.subscribe(List.of("orders"));
      for (int left = Integer.parseInt(args[2]); left > 0; ) {
        var records = consumer.poll(Duration.ofMillis(200));
        for (var record : records) lines.append(record.partition() + " " + record.offset() + "\n");
        left -= records.count();
      }
      consumer.commitSync();
    }
    System.out.print(lines);
  }
}
