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
      broker.getTopicConfigManager().updateTopicConfig(new TopicConfig(topic, 4, 4, 6));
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
