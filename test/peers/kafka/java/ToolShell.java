import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.util.*;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs main classes one after the other in one JVM. A line in: class and arguments, by tabs. A line out: status and base64 of the output. */
public class ToolShell {
  static class Exited extends Error {}

  /** The first that a tool exits with: some catch `Exited` and exit again. */
  static Integer status;

  public static void main(String[] ignored) throws Exception {
    PrintStream answers = System.out;
    ByteArrayOutputStream output = new ByteArrayOutputStream();
    PrintStream captured = new PrintStream(output, true);
    System.setOut(captured);
    System.setErr(captured);
    Exit.setExitProcedure((given, message) -> {
      if (status == null) status = given;
      if (message != null) captured.println(message);
      throw new Exited();
    });
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; output.reset()) {
      String[] words = line.split("\t");
      status = null;
      try {
        Class.forName(words[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
      } catch (InvocationTargetException thrown) {
        if (status == null) {
          thrown.getCause().printStackTrace();
          status = 1;
        }
      }
      answers.println((status == null ? 0 : status) + " " + Base64.getEncoder().encodeToString(output.toByteArray()));
    }
    Runtime.getRuntime().halt(0);
  }
}
