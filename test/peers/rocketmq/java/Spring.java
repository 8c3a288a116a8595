package app;

import java.util.concurrent.*;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.*;
import org.springframework.boot.*;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;

/** rocketmq-spring-boot-starter, configured by its usual properties. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
@Import(Spring.Listener.class)
public class Spring {
  public static class Order {
    public String item;
  }

  static final BlockingQueue<Order> seen = new LinkedBlockingQueue<>();

  @RocketMQMessageListener(topic = "spring", consumerGroup = "spring", selectorExpression = "paid")
  public static class Listener implements RocketMQListener<Order> {
    public void onMessage(Order order) {
      seen.add(order);
    }
  }

  public static void main(String[] words) throws Exception {
    // The client's threads would keep the process alive.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    var template = SpringApplication.run(Spring.class, words).getBean(RocketMQTemplate.class);
    var order = new Order();
    for (var tag : new String[] {"open", "paid"}) {
      order.item = tag + " book";
      template.syncSend("spring:" + tag, order, 30_000);
    }
    System.out.println("> spring " + seen.poll(90, TimeUnit.SECONDS).item);
    Runtime.getRuntime().halt(0);
  }
}
