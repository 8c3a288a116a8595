import java.io.File;
import org.apache.hadoop.hdfs.HdfsConfiguration;
import org.apache.hadoop.hdfs.MiniDFSCluster;

/** One name node and one data node on loopback. The argument is the port of WebHDFS. */
public class MiniCluster {
  public static void main(String[] args) throws Exception {
    var cluster = new MiniDFSCluster.Builder(new HdfsConfiguration(), new File("data").getAbsoluteFile())
        .nameNodeHttpPort(Integer.parseInt(args[0]))
        .build();
    cluster.waitActive();
    System.out.println("data node on port " + cluster.getDataNodes().get(0).getInfoPort());
    Thread.currentThread().join();
  }
}
