import java.io.File;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.MiniDFSCluster;

/** One name node and one data node on loopback. The argument is the port of WebHDFS. */
public class MiniCluster {
  public static void main(String[] args) throws Exception {
    var configuration = new HdfsConfiguration();
    // By default, closing a file pauses for 400 ms if the name node has not heard of its block yet.
    configuration.setInt("dfs.client.block.write.locateFollowingBlock.initial.delay.ms", 5);
    configuration.setInt("dfs.client.block.write.locateFollowingBlock.retries", 12);
    var cluster = new MiniDFSCluster.Builder(configuration, new File("data").getAbsoluteFile())
        .nameNodeHttpPort(Integer.parseInt(args[0]))
        .build();
    cluster.waitActive();
    System.out.println("data node on port " + cluster.getDataNodes().get(0).getInfoPort());
    Thread.currentThread().join();
  }
}
