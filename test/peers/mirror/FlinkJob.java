// Reads the topic "orders" in an embedded Flink cluster, stops with a savepoint, and prints "partition offset" for each record. It commits no
// offsets to Kafka. Arguments: bootstrap servers, folder of the savepoint, count. If the folder has a savepoint, the job resumes from it.
import java.io.File;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.*;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.sink.v2.DiscardingSink;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;

public class FlinkJob {
  static final ConcurrentLinkedQueue<String> seen = new ConcurrentLinkedQueue<>();
  static volatile int left;

  static class Positions implements KafkaRecordDeserializationSchema<String> {
    public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<String> out) {
      out.collect(record.partition() + " " + record.offset());
    }

    public TypeInformation<String> getProducedType() {
      return Types.STRING;
    }
  }

  public static void main(String[] args) throws Exception {
    left = Integer.parseInt(args[2]);
    var config = new Configuration();
    for (String part : new String[] {"rest.bind-address", "rest.address", "jobmanager.bind-host", "taskmanager.bind-host"}) config.setString(part, "127.0.0.1");
    File[] savepoints = new File(args[1]).listFiles();
    if (savepoints != null && savepoints.length > 0) config.setString("execution.state-recovery.path", savepoints[0].toURI().toString());
    var env = StreamExecutionEnvironment.createLocalEnvironment(1, config);
    var source = KafkaSource.<String>builder().setBootstrapServers(args[0]).setTopics("orders").setDeserializer(new Positions())
        .setProperty("commit.offsets.on.checkpoint", "false").build();
    env.fromSource(source, WatermarkStrategy.noWatermarks(), "orders").uid("orders")
        .map(position -> {
          seen.add(position);
          // The job slows down once it has read enough, so that the savepoint finds it far behind.
          if (--left < 0) Thread.sleep(1);
          return position;
        })
        .sinkTo(new DiscardingSink<>());
    var job = env.executeAsync();
    while (left > 0) Thread.sleep(20);
    job.stopWithSavepoint(false, new File(args[1]).toURI().toString(), SavepointFormatType.CANONICAL).get();
    System.out.println(String.join("\n", seen));
    System.exit(0);
  }
}
