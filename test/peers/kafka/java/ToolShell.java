import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.util.*;
import org.apache.kafka.common.utils.Exit;

/** Runs main classes one after the other in one JVM. A line in: class and arguments, by tabs. A line out: status and base64 of the output. */
public class ToolShell {
  static class Exited extends Error {
    final int status;

    Exited(int status) {
      this.status = status;
    }
  }

  public static void main(String[] ignored) throws Exception {
    PrintStream answers = System.out;
    ByteArrayOutputStream output = new ByteArrayOutputStream();
    PrintStream captured = new PrintStream(output, true);
    System.setOut(captured);
    System.setErr(captured);
    Exit.setExitProcedure((status, message) -> {
      if (message != null) captured.println(message);
      throw new Exited(status);
    });
    BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = commands.readLine()) != null; output.reset()) {
      String[] words = line.split("\t");
      int status = 0;
      try {
        Class.forName(words[0]).getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
      } catch (InvocationTargetException thrown) {
        if (thrown.getCause() instanceof Exited exited) status = exited.status;
        else {
          thrown.getCause().printStackTrace();
          status = 1;
        }
      }
      answers.println(status + " " + Base64.getEncoder().encodeToString(output.toByteArray()));
    }
    Runtime.getRuntime().halt(0);
  }
}
