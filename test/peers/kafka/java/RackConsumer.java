import java.time.Duration;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints the partition and the value of each committed record. Arguments: the brokers, the topic, and the rack. */
public class RackConsumer {
  public static void main(String[] args) {
    Map<String, Object> config =
        Map.of("bootstrap.servers", args[0], "client.rack", args[2], "isolation.level", "read_committed", "auto.offset.reset", "none");
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    var partitions = Stream.of(0, 1, 2).map(index -> new TopicPartition(args[1], index)).toList();
    consumer.assign(partitions);
    for (var partition : partitions) consumer.seek(partition, 0);
    while (true) {
      for (var record : consumer.poll(Duration.ofSeconds(1))) System.out.println(record.partition() + " " + record.value());
    }
  }
}
