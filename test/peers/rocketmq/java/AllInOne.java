import java.util.*;
import org.apache.rocketmq.broker.BrokerStartup;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.namesrv.NamesrvStartup;
import org.apache.rocketmq.proxy.ProxyStartup;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

/** Apache RocketMQ in one process, from the files in its working directory: `AllInOne [TOPIC...]`. With topics it has the proxy too. */
public class AllInOne {
  public static void main(String[] topics) {
    NamesrvStartup.main(new String[] {"-c", "namesrv.properties"});
    var broker = BrokerStartup.start(BrokerStartup.createBrokerController(new String[] {"-c", "broker.properties"}));
    for (var topic : topics) {
      var config = new TopicConfig(topic, 4, 4, 6);
      // The proxy passes check-backs on only for topics of this type.
      if (topic.equals("g-halves")) config.setAttributes(new HashMap<>(Map.of("+message.type", "TRANSACTION")));
      broker.getTopicConfigManager().updateTopicConfig(config);
      // Else a new group begins at the end of a queue whose start is not in the page cache.
      for (int queue = 0; queue < 4; queue++) broker.getConsumerOffsetManager().commitOffset("AllInOne", topic, topic, queue, 0L);
      var group = new SubscriptionGroupConfig();
      group.setGroupName(topic);
      group.setConsumeMessageOrderly(topic.endsWith("ordered"));
      broker.getSubscriptionGroupManager().updateSubscriptionGroupConfig(group);
    }
    broker.registerBrokerAll(true, false, true);
    if (topics.length > 0) ProxyStartup.main(new String[] {"-pc", "proxy.json"});
    System.out.println("all serve");
  }
}
