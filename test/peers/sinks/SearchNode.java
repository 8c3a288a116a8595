import java.util.List;
import java.util.Map;
import org.opensearch.Version;
import org.opensearch.common.settings.Settings;
import org.opensearch.node.InternalSettingsPreparer;
import org.opensearch.node.Node;
import org.opensearch.plugins.PluginInfo;
import org.opensearch.transport.Netty4ModulePlugin;

/** One OpenSearch node on loopback. The arguments are its home folder and its HTTP port. */
public class SearchNode extends Node {
  static final PluginInfo NETTY =
      new PluginInfo("netty4", "HTTP and transport", "1", Version.CURRENT, "25", Netty4ModulePlugin.class.getName(), List.of(), false);

  SearchNode(Settings settings) {
    super(InternalSettingsPreparer.prepareEnvironment(settings, Map.of(), null, () -> "peer"), List.of(NETTY), true);
  }

  public static void main(String[] args) throws Exception {
    Settings settings = Settings.builder()
        .put("path.home", args[0])
        .put("http.port", args[1])
        .put("transport.port", 0)
        .put("network.host", "127.0.0.1")
        .put("discovery.type", "single-node")
        .put("cluster.routing.allocation.disk.threshold_enabled", false)
        .build();
    new SearchNode(settings).start();
    Thread.currentThread().join();
  }
}
